cimport cython

from starling.cluster.search.indexing.key_ids cimport KeyIds

cdef Py_ssize_t _KEY_OVERHEAD_BYTES


@cython.final
cdef class Contents:
    cdef public object schema, text, digests, key_ranks, live, dead, free, hidden, failures
    cdef readonly dict by_name, fields, missing, sort_texts, rejected, field_failures, by_slots
    cdef readonly list indexed, structures, keys, additions
    cdef readonly KeyIds ids
    cdef public object live_bytes, dead_bytes
    cdef object _sizes
    cdef list _parsers, _adders, _missing_at
    cdef Py_ssize_t _key_bytes, _rank_start

    @cython.locals(at=Py_ssize_t, parsers=list, prepared=list)
    cpdef object add(self, bytes key, list values, object digest, object size_bytes)
    @cython.locals(at=Py_ssize_t, adders=list)
    cdef _store(self, object id_, list values, list prepared, Py_ssize_t start)
    cpdef list unbuilt(self)
    cpdef remove(self, bytes key)
