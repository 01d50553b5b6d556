cimport cython

from starling.cluster.commands.timeseries.reads cimport last_sample, select
from starling.cluster.commands.timeseries.selecting.filters cimport candidates, matches_all
from starling.cluster.commands.timeseries.selecting.request cimport Request, position_of
from starling.cluster.search.budget cimport Budget
from starling.cluster.server.context cimport Context
from starling.cluster.store.keyspace cimport Keyspace
from starling.cluster.store.timeseries.label_index cimport LabelIndex
from starling.cluster.store.timeseries.series cimport Series
from starling.protocol.keyslot cimport key_slot

cdef Py_ssize_t _PAUSING_PASSES, _SERIES_BYTES, _CANDIDATE_BYTES, _ROW_BYTES_PER_WORK


@cython.final
cdef class Collector:
    cdef public bytes slots
    cdef public frozenset skipped
    cdef readonly dict found
    cdef Context _ctx
    cdef Keyspace _database
    cdef Request _request
    cdef Budget _budget
    cdef LabelIndex _index
    cdef list _selectors, _keys
    cdef dict _changed
    cdef Py_ssize_t _at, _passes

    cpdef bint step(self) except -1
    cdef _begin(self, LabelIndex index)
    cdef _stop_watching(self)
    @cython.locals(filters=list, key=bytes, labels=tuple, work=Py_ssize_t)
    cdef _visit_some(self, LabelIndex index, list keys)
    @cython.locals(slots=bytes, slot=int)
    cdef bint _is_visible(self, bytes key) except -1
    @cython.locals(request=Request, series=Series, latest=bint, at=Py_ssize_t, work=Py_ssize_t)
    cdef Py_ssize_t _read(self, bytes key, tuple labels) except -1
    cdef bint _has_expired(self, bytes key) except -1
