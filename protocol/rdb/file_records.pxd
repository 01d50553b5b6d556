cimport cython


@cython.final
cdef class KeyRecord:
    cdef public int database
    cdef public bytes key
    cdef public object record, idle_s, frequency
    cdef public long long expire_ms
