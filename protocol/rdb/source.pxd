cimport cython


@cython.final
@cython.no_gc
cdef class Source:
    cdef public bytes data
    cdef public Py_ssize_t position, end
    cdef public int version

    cpdef bytes take(self, unsigned long long size)
    cpdef int byte(self) except -1
    cpdef unsigned long long length(self) except? 0xFFFFFFFF
    cpdef Py_ssize_t count(self, Py_ssize_t each_bytes) except -1
    cpdef bytes string(self)
    cpdef list strings(self, unsigned long long count)
    cpdef int skip_string(self) except -1
    cpdef double double(self) except? -1
    cpdef long long int64(self) except? -1

    # Only .pyx modules can call these two. advance() is take() without a copy. chars() is string() without
    # one: it points `text` at the string, which stays valid until the next call, and returns its length.
    cdef const unsigned char* advance(self, unsigned long long size) except NULL
    cdef Py_ssize_t chars(self, const char** text) except -1
    cdef bytes _decompressed
    cdef char[20] _digits


cpdef Source open_payload(bytes payload, bint checksum=*, bint relaxed=*)
