cdef Py_ssize_t _VALUE_BYTES


cpdef object size_of(object value)
cpdef object to_number(object value)
cpdef tuple order_of(object value)
cpdef object identity(object value)
