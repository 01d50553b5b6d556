from starling.cluster.store.json.scanning cimport digits_end, plain_end, replaced, sliced
from starling.cluster.store.values.integers cimport integer_text, parse_integer
from starling.protocol.doubles cimport parse_decimal


cpdef bytes quoted(bytes string)
cpdef bytes unquoted(bytes text)
cdef bytes _unescaped(bytes text)
cpdef bint is_integer(bytes text) except -1
cpdef object number_of(bytes text)
cpdef bint fits_int64(object number) except -1
cpdef bytes number_text(object number)
