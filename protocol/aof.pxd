cimport cython

from starling.protocol.resp.fast_reader cimport joined, read_plain
from starling.protocol.resp.primitives cimport command_bytes

cdef bytes _POSITION, _END
cdef Py_ssize_t _AHEAD_BYTES_MAX


@cython.final
cdef class Annotation:
    cdef readonly object unix_s
    cdef readonly bytes position, line


@cython.final
cdef class AofReader:
    cdef readonly long long position, length_offset, length_record
    cdef bytearray _buffer
    cdef list _parsed, _args
    cdef object _large
    cdef Py_ssize_t _at, _wanted_bytes, _args_bytes
    cdef long long _scanned_offset, _moved_bytes

    @cython.locals(start=Py_ssize_t, size=Py_ssize_t, is_annotation=cython.bint)
    cpdef object next(self)
    @cython.locals(start=Py_ssize_t, end=Py_ssize_t, line_end=Py_ssize_t)
    cdef _read_ahead(self)
    cdef object _annotation(self)
    cdef object _command(self)
    @cython.locals(end=Py_ssize_t)
    cdef bytes _line(self, Py_ssize_t at, Py_ssize_t bytes_max)
    cdef tuple _count(self, Py_ssize_t at, bytes mark, str expected, object limit)
