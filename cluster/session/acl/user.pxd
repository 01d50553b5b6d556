cimport cython

from starling.protocol.glob cimport Glob


@cython.final
cdef class _CachedCheck:
    cdef Py_ssize_t position, argc
    cdef list patterns


@cython.final
cdef class User:
    cdef public bytes name
    cdef public bint enabled, needs_password
    cdef public object sanitizes
    cdef public list passwords, selectors
    cdef public bint _all_channels
    cdef public dict _check_cache

    @cython.locals(cached=_CachedCheck, pattern=Glob, key=bytes)
    cpdef bint allows(self, object spec, list argv) except -1
