cdef struct Append:
    int descriptor, error_number
    const char *start
    Py_ssize_t length


cdef class StoreJob:
    cdef public int descriptor, error_number
    cdef public long long size_bytes
    cdef public bint is_written
    cdef bytearray _data
    cdef const char *_start
    cdef Py_ssize_t _length
    cdef list _attachments
    cdef Append _appends[2]
    cdef int _append_count

    cpdef attach(self, list writes)
    cpdef int attachment_error(self, int index) except -1
    cdef int _run(self) noexcept nogil
