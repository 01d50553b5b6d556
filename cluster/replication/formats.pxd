cdef class Formats:
    cdef public long long newer_format_offset
    cdef dict __dict__
