cimport cython

from starling.cluster.search.budget cimport Budget
from starling.cluster.search.indexing.contents cimport Contents
from starling.cluster.store.key_entry cimport KeyEntry
from starling.cluster.store.keyspace cimport Keyspace


@cython.final
cdef class Snapshot:
    cdef readonly object schema, fields, text, sort_texts, key_ranks
    cdef readonly Budget budget
    cdef public object live, matches, needed, statistics
    cdef readonly list keys, unbuilt
    cdef object _value_type
    cdef Contents _contents
    cdef Keyspace _database
    cdef list _held, _extractors
    cdef long long _now_ms
    cdef dict _by_name
    cdef readonly dict _kept
    cdef readonly long long _kept_bytes
    cdef str _error

    @cython.locals(entry=KeyEntry)
    cpdef object value(self, Py_ssize_t id_)
    cdef object _unexpired(self, value)
    cpdef release(self)
