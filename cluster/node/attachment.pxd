cimport cython


@cython.final
cdef class Attachment:
    cdef readonly object file
    cdef readonly bytearray data
    cdef public int error_number
