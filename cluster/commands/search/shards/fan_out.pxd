cimport cython

from starling.cluster.server.context cimport Context


@cython.final
cdef class FanOut:
    cdef public object definitions, budget
    cdef Context _ctx
    cdef object _core, _argv, _now_ms, _known, _statistics
    cdef dict _obstacles
    cdef bint _has_answers
    cdef long long _deadline_ms, _stuck_ms, _lasting_ms
