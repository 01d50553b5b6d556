cimport cython

from starling.cluster.server.context cimport Context


@cython.final
cdef class FanOut:
    cdef public object definitions
    cdef Context _ctx
    cdef object _core, _argv, _now_ms, _known
    cdef dict _obstacles
    cdef long long _deadline_ms, _stuck_ms, _lasting_ms, _held_bytes

    cdef _hold(self, size_bytes)
    cpdef release(self)
