cimport cython

from starling.cluster.commands.arguments cimport parse_double
from starling.cluster.commands.overwrites cimport overwrite
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.keyspace cimport Keyspace
from starling.cluster.store.values.list cimport List
from starling.cluster.store.values.scored_list cimport ScoredList
from starling.protocol.nan cimport is_nan
from starling.protocol.resp.builder cimport ReplyBuilder

cdef int _SIGNAL_LOOKUPS
cdef Py_ssize_t _PARTIAL_RATIO, _CANDIDATES_MIN


@cython.final
@cython.no_gc
cdef class _Pattern:
    cdef Keyspace _database
    cdef bint _is_element, _has_key
    cdef bytes _before, _after, _field
    cdef Py_ssize_t _lookups

    cdef bytes find(self, bytes element)


@cython.final
@cython.no_gc
cdef class _SortOptions:
    cdef bint reverse, alpha, unsorted
    cdef long long offset, limit
    cdef _Pattern by
    cdef list get
    cdef bytes store

    @cython.locals(pos=Py_ssize_t, left=Py_ssize_t)
    cdef read(self, Context ctx, tuple args, bint stores)
    cdef _read_value(self, Context ctx, object name, bytes value, bint stores)
    @cython.locals(start=Py_ssize_t)
    cdef (Py_ssize_t, Py_ssize_t) bounds(self, Py_ssize_t size) noexcept


@cython.final
@cython.no_gc
cdef class _Selection:
    cdef ScoredList elements, order
    cdef Py_ssize_t start, stop
    cdef bint reverse

    cdef Py_ssize_t size(self) noexcept
    @cython.locals(index=Py_ssize_t)
    cdef Py_ssize_t index(self, Py_ssize_t position) except -1


@cython.locals(options=_SortOptions, selected=_Selection, out=ReplyBuilder, position=Py_ssize_t,
               pattern=_Pattern)
cdef object _sort(Context ctx, bytes key, tuple args, bint stores)
@cython.locals(result=List, position=Py_ssize_t, pattern=_Pattern, size=Py_ssize_t)
cdef object _store(Context ctx, bytes key, _Selection selected, _SortOptions options)
@cython.locals(selected=_Selection, size=Py_ssize_t, elements=ScoredList, is_set=bint, start=Py_ssize_t,
               stop=Py_ssize_t, index=Py_ssize_t)
cdef _Selection _selected(object value, _SortOptions options)
@cython.locals(kept=ScoredList, ordered=ScoredList, bound=double, score=double, index=Py_ssize_t,
               position=Py_ssize_t)
cdef ScoredList _candidates(ScoredList elements, Py_ssize_t count, bint reverse)
cdef _collect(object value, ScoredList into, Py_ssize_t start, Py_ssize_t count)
@cython.locals(keys=ScoredList, index=Py_ssize_t, element=bytes, text=bytes)
cdef ScoredList _alpha_keys(ScoredList elements, _SortOptions options)
@cython.locals(weight=double)
cdef double _weight(ScoredList elements, Py_ssize_t index, _Pattern by) except? -1
