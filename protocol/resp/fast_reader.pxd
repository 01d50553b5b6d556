cdef bytes argument(Py_ssize_t index, const char* at, Py_ssize_t size)
cpdef Py_ssize_t read_plain(object data, Py_ssize_t start, list found) except -1
cpdef Py_ssize_t read_length(object data, Py_ssize_t start, bytes mark) except -2
cpdef Py_ssize_t read_arguments(
    object data, Py_ssize_t start, list argv, Py_ssize_t count, long long size_max
) except -1
cpdef bytes joined(object head, Py_ssize_t start, Py_ssize_t end, bytes tail, Py_ssize_t tail_end)
