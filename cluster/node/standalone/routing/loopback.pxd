cimport cython

from starling.cluster.node.runtime.link_output cimport LinkOutput
from starling.cluster.node.standalone.tunnel cimport Tunnel


cdef class _Pipe(LinkOutput):
    cdef object _on_output
    cdef list _pieces

    cpdef write(self, object data)
    cpdef Py_ssize_t unsent_bytes(self) except -1
    cdef bint has_output(self) except -1
    cdef bytes take(self)


@cython.final
cdef class Loopback:
    cdef public Tunnel tunnel
    cdef Tunnel _owner_end
    cdef _Pipe _requests, _replies
    cdef object _world
    cdef bint _is_scheduled
