cpdef write(object value, bytearray out)
cdef Py_ssize_t _read(bytes data, Py_ssize_t at, list values, int depth) except -1
