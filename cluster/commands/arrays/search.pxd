cimport cython

from starling.cluster.commands.arrays.access cimport add_index, elements_at, parse_index, parse_limit
from starling.cluster.commands.tokens cimport is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.arrays.elements cimport Elements
from starling.cluster.store.arrays.slices cimport Index, Walk, integer_code
from starling.protocol.glob cimport Glob
from starling.protocol.resp.builder cimport ReplyBuilder

cdef int _EXACT, _MATCH, _GLOB, _RE
cdef Py_ssize_t _PREDICATES_MAX, _CACHED_GLOB_BYTES_MAX
cdef dict _KINDS


@cython.final
@cython.no_gc
cdef class _Predicate:
    cdef int kind
    cdef bytes text
    cdef long long code
    cdef Glob glob
    cdef object search

    cdef int prepare(self, bint ignores_case) except -1
    @cython.locals(text=bytes, spare=Py_ssize_t)
    cdef bint holds(self, Walk walk, bint ignores_case) except -1


@cython.final
@cython.no_gc
cdef class _Query:
    cdef list predicates
    cdef long long limit
    cdef bint ignores_case, needs_all, with_values

    @cython.locals(at=Py_ssize_t, name=bytes)
    cdef int parse(self, tuple args) except -1
    @cython.locals(predicate=_Predicate)
    cdef int _add(self, int kind, bytes text) except -1
    @cython.locals(predicate=_Predicate, patterns=list)
    cdef int _prepare(self) except -1
    @cython.locals(predicate=_Predicate)
    cdef bint holds(self, Walk walk) except -1


cdef Index _bound(bytes text) except? 0xFFFFFFFF
@cython.locals(
    start=Index, end=Index, query=_Query, elements=Elements, last=Index, walk=Walk, out=ReplyBuilder,
    count=Py_ssize_t, visited=Py_ssize_t, mark=Py_ssize_t,
)
cdef object _grep(Context ctx, bytes key, bytes start_text, bytes end_text, tuple args)
