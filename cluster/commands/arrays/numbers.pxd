cimport cython

from starling.cluster.store.arrays.slices cimport Bytes, Walk

cdef long long _UNITS
cdef Py_ssize_t _DIGITS_MAX


@cython.final
@cython.no_gc
cdef class Number:
    cdef readonly long long whole, fraction
    cdef readonly object other

    @cython.locals(
        data=Bytes, at=Py_ssize_t, end=Py_ssize_t, sign=cython.longlong, first=Py_ssize_t,
        whole=cython.longlong, fraction=cython.longlong, unit=cython.ulonglong, has_digits=bint, letter=int,
    )
    cpdef bint read(self, Walk walk) except -1
