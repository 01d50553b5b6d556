cimport cython


@cython.final
cdef class Requirement:
    cdef public long long aof_bytes, offset, request_ms, deadline_ms
    cdef public bint writes, may_have_written, redirects, ends_connection, is_lenient
    cdef public list requests
