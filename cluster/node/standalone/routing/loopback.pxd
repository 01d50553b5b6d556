cimport cython

from starling.cluster.node.standalone.tunnel cimport Tunnel


@cython.final
cdef class _Pipe:
    cdef object _on_output
    cdef list _pieces

    cdef bint has_output(self) except -1
    cdef bytes take(self)


@cython.final
cdef class Loopback:
    cdef public Tunnel tunnel
    cdef Tunnel _owner_end
    cdef _Pipe _requests, _replies
    cdef object _world
    cdef bint _is_scheduled
