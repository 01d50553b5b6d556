cimport cython

from starling.cluster.commands.arguments cimport integer
from starling.cluster.server.context cimport Context
from starling.cluster.store.values.stream cimport Stream, Trim


@cython.final
cdef class Options:
    cdef public bint makes_stream, exact, has_seq
    cdef public int strategy_at, threshold_at, id_at
    cdef public object length_max, id_min, limit, id_, references, message
    cdef public Trim trim

    cpdef list rewritten(self, list argv, Stream stream)
    cpdef bint has_newer_words(self) except -1


cpdef tuple trim_stream(bytes key, Stream stream, Trim trim, object how)
@cython.locals(at=cython.int, end=cython.int, has_more=cython.bint, options=Options, word=bytes)
cdef Options _parse(list argv, bint adds, bint is_primary, object node_entries)
cpdef Options parse_options(Context ctx, bint adds)
cdef object _not_negative(bytes text, str name)
cdef int _threshold(Options options, list argv, int at, bint by_length) except -1
cdef _check(Options options, bint adds, bint is_primary, object node_entries)
