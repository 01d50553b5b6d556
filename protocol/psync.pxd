cimport cython

from starling.protocol.resp.primitives cimport encode_command


@cython.final
cdef class CommandStream:
    cdef bytearray _data
    cdef list _parsed, _args
    cdef object _large, _raw
    cdef Py_ssize_t _at, _args_bytes

    cpdef tuple next(self)
