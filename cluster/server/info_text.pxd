cimport cython


@cython.final
cdef class InfoText:
    cdef char* _text
    cdef Py_ssize_t _size, _capacity

    cpdef void section(self, str title)
    cpdef int add(self, str name, object value) except -1
    cpdef int extend(self, dict fields) except -1
    cpdef int take(self, dict fields, dict defaults) except -1
    cpdef int fill(self, str template, tuple values) except -1
    cpdef bytes encoded(self)


cpdef str fixed(double value, int decimals)
