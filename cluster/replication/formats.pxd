cdef class Formats:
    cdef public long long field_expiry_offset
    cdef dict __dict__
