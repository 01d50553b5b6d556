cdef class FieldIndex:
    pass
