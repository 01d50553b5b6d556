cimport cython


cdef class OsAppendFile:
    cdef public object _calls, _in_background, _descriptor, _lock
    cdef public bint _is_torn, _is_closed
    cdef public int _syncs
    cdef public long long size_bytes

    @cython.locals(written=Py_ssize_t, size=Py_ssize_t, count=Py_ssize_t)
    cpdef write(self, object data)
