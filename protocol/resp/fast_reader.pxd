cpdef Py_ssize_t read_plain(object data, Py_ssize_t start, list found) except -1
