cimport cython

from starling.protocol.resp.reader cimport RequestReader

cdef Py_ssize_t _BLOCK_BYTES, _BLOCK_OVERHEAD_BYTES, _BLOCKS_AT_ONCE


@cython.final
cdef class RequestQueue:
    cdef readonly RequestReader reader
    cdef Py_ssize_t unparsed_bytes
    cdef bint is_drained
    cdef object _blocks
    cdef list _first

    @cython.locals(is_next=cython.bint)
    cdef add(self, bytes data, bint runs_at_once)
    @cython.locals(count=Py_ssize_t, start=Py_ssize_t)
    cdef _add_blocks(self, bytes data)
    cdef list next(self)
    @cython.locals(_=Py_ssize_t, block=bytes)
    cdef list _next_queued(self)
    cdef put_back(self, list argv)
    cdef bint is_empty(self) except -1
    @cython.locals(size=Py_ssize_t)
    cdef Py_ssize_t size_bytes(self) except -1
    cdef clear(self)
