cimport cython

from starling.cluster.session.acl.grants cimport Grants


@cython.final
cdef class User:
    cdef public bytes name
    cdef public bint enabled, needs_password
    cdef public object sanitizes
    cdef public list passwords, selectors
    cdef public bint _all_channels
    cdef dict _grants

    cpdef bint allows(self, object spec, list argv) except -1
    @cython.locals(grants=Grants)
    cpdef object denial(self, object spec, list argv)
