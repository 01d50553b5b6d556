cdef class Divergence:
    cdef public str error
    cdef dict __dict__
