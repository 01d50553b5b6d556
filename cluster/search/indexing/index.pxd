cimport cython

from starling.cluster.search.indexing.contents cimport Contents
from starling.cluster.search.indexing.extraction cimport JsonPaths
from starling.cluster.store.key_entry cimport KeyEntry
from starling.cluster.store.keyspace cimport Keyspace
from starling.cluster.store.values.field_table cimport FieldTable
from starling.cluster.store.values.hash cimport Hash

cdef Py_ssize_t STEP_BYTES, KEY_BYTES


@cython.final
cdef class Index:
    cdef readonly object schema, uses, indexing_ns, sweeps
    cdef readonly Contents contents
    cdef readonly bint is_dropped
    cdef object _environment, _builds, _build, _sweep, _old_failures, _filter
    cdef Keyspace _database
    cdef JsonPaths _paths
    cdef FieldTable _deadlines
    cdef readonly list deletions
    cdef list _held, _identifiers
    cdef dict _dirty, _active
    cdef Py_ssize_t _dirty_max, _key_bytes
    cdef bint _is_awaited
    cdef long long _expired_ms

    cpdef bint is_building(self) except -1
    @cython.locals(entry=KeyEntry)
    cpdef bint is_document(self, bytes key) except -1
    cdef bint _is_stale(self) except -1
    @cython.locals(budget=Py_ssize_t, dirty=dict, deadlines=FieldTable)
    cdef _index_changes(self)
    @cython.locals(contents=Contents)
    cdef Py_ssize_t _update(self, bytes key) except -1
    cdef bint _complete(self, object id_, list values, object digest, object size_bytes) except -1
    cdef _keep(self, bytes key)
    cdef _remove(self, bytes key)
    @cython.locals(deadlines=FieldTable, entry=KeyEntry, plain=Hash)
    cdef list _read(self, bytes key)
    cdef bint _has_passed(self, bytes key, long long at_ms) except -1
