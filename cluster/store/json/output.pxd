cimport cython


@cython.final
@cython.no_gc
cdef class Output:
    cdef bytes _data
    cdef Py_ssize_t size, _capacity

    cdef inline char* _reserve(self, Py_ssize_t count) except NULL
    cdef int add(self, bytes text) except -1
    cdef int add_slice(self, bytes text, Py_ssize_t start, Py_ssize_t end) except -1
    cdef bint add_run(self, list parts, Py_ssize_t number) except -1
    cdef int add_character(self, int code_point) except -1
    cdef bytes take(self, Py_ssize_t start)
