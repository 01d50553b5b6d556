cimport cython

cdef Py_ssize_t _LITERALS_MAX


@cython.locals(start=Py_ssize_t, out=bytearray, run=bytes)
cdef bytes _as_literals(bytes data)
@cython.locals(used=Py_ssize_t, size=Py_ssize_t, control=Py_ssize_t, token=Py_ssize_t, output=Py_ssize_t)
cdef tuple _whole_tokens(const unsigned char* data, Py_ssize_t end, Py_ssize_t wanted)
