cpdef prefetch(list slots, list requests)
cpdef prefetch_next(list slots, tuple keys, Py_ssize_t start)
