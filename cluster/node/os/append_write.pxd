cpdef Py_ssize_t write_buffer(int descriptor, bytearray data) except -1
