cdef class StoreJob:
    cdef public int descriptor, other_descriptor, error_number
    cdef public long long size_bytes, other_size_bytes
    cdef public bint is_written
    cdef bytearray _data
    cdef const char *_start
    cdef Py_ssize_t _length

    cdef int _run(self) noexcept nogil
