cpdef drop_all(list items)
cpdef drop_first(list items, Py_ssize_t count)
cpdef object take_last(list items)
cpdef bint holds(list items, object item) except -1
