cimport cython

from starling.protocol.resp.fast_reader cimport joined, read_plain
from starling.protocol.resp.large_bulks cimport is_large
from starling.protocol.resp.primitives cimport command_bytes
from starling.protocol.reused_lists cimport take_last


@cython.final
cdef class CommandStream:
    cdef bytearray _data
    cdef list _parsed, _whole, _args
    cdef object _large, _raw
    cdef Py_ssize_t _at, _args_bytes, _read_at
    cdef bytes _read
    cdef readonly bint is_canonical

    @cython.locals(end=Py_ssize_t)
    cpdef feed(self, object data)
    @cython.locals(argv=list, read=bytes, start=Py_ssize_t, is_all=cython.bint)
    cpdef tuple next(self)
