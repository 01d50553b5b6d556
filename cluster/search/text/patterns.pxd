cimport cython

ctypedef unsigned long long Row

cdef Py_ssize_t _MAX_READ_BYTES


@cython.final
cdef class Matcher:
    cdef readonly bytes prefix
    cdef str _kind
    cdef bytes _text
    cdef object _fits
    cdef dict _masks
    cdef list _next_letters
    cdef int _distance
    cdef Row _goal

    @cython.locals(word=bytes, text=bytes, at=Py_ssize_t, read=Py_ssize_t, hopeless=bytes)
    cpdef list among(self, list words)
    @cython.locals(
        first=Row, second=Row, third=Row, last=Row, new_first=Row, new_second=Row, new_third=Row, mask=Row,
        count=Py_ssize_t,
    )
    cdef Py_ssize_t _read(self, str word) except -2
