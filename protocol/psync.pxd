cimport cython

from starling.protocol.resp.fast_reader cimport read_plain
from starling.protocol.resp.large_bulks cimport is_large
from starling.protocol.resp.primitives cimport encode_command
from starling.protocol.reused_lists cimport take_last


@cython.final
cdef class CommandStream:
    cdef bytearray _data
    cdef list _parsed, _whole, _args
    cdef object _large, _raw
    cdef Py_ssize_t _at, _args_bytes

    @cython.locals(end=Py_ssize_t)
    cpdef feed(self, object data)
    cpdef tuple next(self)
