cimport cython


@cython.final
cdef class HeldReplies:
    cdef object _queue
    cdef public long long size_bytes, referenced_bytes
