cdef bint _reads_any_key(object spec) except -1
