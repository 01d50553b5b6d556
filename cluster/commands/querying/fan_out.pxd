from starling.cluster.server.context cimport Context


cdef class SlotFanOut:
    cdef public object budget
    cdef readonly object _core
    cdef Context _ctx
    cdef object _argv, _now_ms
    cdef dict _obstacles
    cdef bint _has_answers
    cdef long long _deadline_ms, _stuck_ms, _lasting_ms
