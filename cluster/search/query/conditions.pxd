cimport cython

from starling.cluster.search.query.tokens cimport Tokens

cpdef double number_of(bytes text) except? -1
cpdef object range_of(bytes name, bytes low, bytes high)
cdef object _bound(bytes text, double inward)
@cython.locals(text=bytes)
cdef bytes _number(Tokens tokens)
cpdef object parse_comparison(Tokens tokens, bytes name, bytes operator)
cdef object _range(Tokens tokens, bytes name, bytes low, bytes high)
cpdef object parse_brackets(Tokens tokens, bytes name)
cdef object _vector_range(Tokens tokens, bytes name)
cpdef object parse_nearest(Tokens tokens, object child)
cpdef set_vector_option(Tokens tokens, object node, bytes name, bytes value)
cpdef object parse_tags(Tokens tokens, bytes name)
