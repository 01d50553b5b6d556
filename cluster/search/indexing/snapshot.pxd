cimport cython

from starling.cluster.search.indexing.contents cimport Contents
from starling.cluster.store.keyspace cimport Keyspace


@cython.final
cdef class Snapshot:
    cdef readonly object schema, fields, text, sort_texts
    cdef public object live
    cdef readonly list keys
    cdef Contents _contents
    cdef Keyspace _database
    cdef list _held
    cdef long long _now_ms
    cdef readonly dict _kept
    cdef public object _kept_bytes, _error

    cpdef object value(self, Py_ssize_t id_)
