cimport cython

from starling.cluster.commands.arguments cimport integer
from starling.cluster.server.context cimport Context
from starling.cluster.store.values.stream cimport Stream, Trim


@cython.final
cdef class AddTrimOptions:
    cdef public bint makes_stream, exact, has_seq
    cdef public int strategy_pos, threshold_pos, id_pos
    cdef public object length_max, id_min, limit, id_, references, message
    cdef public Trim trim

    cpdef list rewritten(self, list argv, Stream stream)
    cpdef bint has_newer_options(self) except -1


cpdef tuple trim_stream(bytes key, Stream stream, Trim trim, object policy)
@cython.locals(pos=cython.int, end=cython.int, has_more=cython.bint, options=AddTrimOptions, arg=bytes)
cdef AddTrimOptions _parse(list argv, bint adds, bint is_primary, object node_entries)
cpdef AddTrimOptions parse_options(Context ctx, bint adds)
cdef object _not_negative(bytes text, str name)
cdef int _threshold(AddTrimOptions options, list argv, int pos, bint by_length) except -1
cdef _check(AddTrimOptions options, bint adds, bint is_primary, object node_entries)
