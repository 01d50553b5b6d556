cimport cython

from starling.protocol.glob cimport Glob


@cython.final
cdef class _Arguments:
    cdef Py_ssize_t first, last, step, count_index
    cdef list patterns
    cdef bytes initials
    cdef object finder

    @cython.locals(index=Py_ssize_t, last=Py_ssize_t, count=Py_ssize_t)
    cdef bint match(self, list argv) except -1
    @cython.locals(pattern=Glob, index=Py_ssize_t, initial=cython.uchar)
    cdef bint _matches(self, bytes name) except -1


@cython.locals(count=Py_ssize_t, digit=cython.uchar)
cdef Py_ssize_t _count(bytes text) except -2


@cython.final
cdef class Grants:
    cdef object _spec, _key_flags
    cdef list _selectors, _demands
    cdef dict _by_flags

    cpdef bint cover(self, list argv) except -1


@cython.locals(restricted=list, arguments=_Arguments)
cdef bint _is_one_met(list demands, list argv) except -1
