cimport cython

from starling.protocol.resp.fast_reader cimport joined, read_arguments, read_length, read_plain
from starling.protocol.resp.large_bulks cimport is_large
from starling.protocol.reused_lists cimport take_last


cdef class Limits:
    cdef public long long bulk_bytes, query_buffer_bytes, unauthenticated_arguments


@cython.final
cdef class RequestReader:
    cdef public Limits limits
    cdef public bint authenticated
    cdef public object on_pipeline
    cdef list _ready, _argv
    cdef bytearray _buffer
    cdef object _large
    cdef Py_ssize_t _position, _missing, _bulk_size, _taken
    cdef bint _split

    cpdef Py_ssize_t pending_bytes(self) except -1
    cpdef bint has_more(self) except -1
    @cython.locals(end=Py_ssize_t, buffered=Py_ssize_t, rest=Py_ssize_t)
    cpdef feed(self, bytes data)
    cdef Py_ssize_t _resume(self, bytes data, Py_ssize_t rest) except -1
    cdef Py_ssize_t _read_arguments(self, object data, Py_ssize_t start) except -1
    cdef Py_ssize_t _bulk_bytes_max(self) except -1
    cpdef list next(self)
    @cython.locals(found=list, end=cython.Py_ssize_t)
    cdef Py_ssize_t _read_plain(self, object data, Py_ssize_t start) except -1
    cdef list _next_general(self)
    cdef list _one(self)
    @cython.locals(start=Py_ssize_t, size=Py_ssize_t)
    cdef list _arguments(self)
    cdef bint _multibulk_header(self) except -1
    cdef bint _unusual_multibulk_header(self) except -1
    cdef bint _bulk_header(self) except -1
    cdef bint _unusual_bulk_header(self) except -1
    @cython.locals(at=cython.Py_ssize_t)
    cdef bytes _line(self, bytes end, str too_big)
    cdef _advance(self, Py_ssize_t position)


@cython.locals(size=Py_ssize_t)
cdef Py_ssize_t _header_bytes(Py_ssize_t number) noexcept
