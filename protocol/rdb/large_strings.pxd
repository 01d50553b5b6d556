cimport cython

cdef Py_ssize_t _LITERALS_MAX


@cython.locals(start=Py_ssize_t, runs=list)
cdef bytes _as_literals(bytes data)
