cimport cython

from starling.cluster.engine.reply_rules cimport ReplyRules
from starling.cluster.engine.requirement cimport Requirement
from starling.cluster.node.clients.router cimport RequestRouter
from starling.protocol.resp.builder cimport ReplyBuilder
from starling.protocol.resp.large_bulks cimport References
from starling.protocol.resp.primitives cimport new_buffer
from starling.protocol.resp.writer cimport encode
from starling.protocol.reused_lists cimport drop_all, drop_first

cdef Py_ssize_t _CHUNK_OVERHEAD_BYTES


@cython.final
cdef class Chunk:
    cdef Requirement requirement
    cdef Py_ssize_t count
    cdef bint is_withheld
    cdef readonly bytearray out
    cdef readonly References references

    cdef Py_ssize_t size_bytes(self) except -1


@cython.final
cdef class ReplyQueue:
    cdef RequestRouter _router
    cdef readonly Chunk ready
    cdef Chunk _spare, _last_write
    cdef readonly list pending
    cdef readonly Py_ssize_t held_bytes, held_reference_bytes, batch_bytes
    cdef int last_type
    cdef bint has_large_message
    cdef readonly bint has_ended

    cpdef bytearray buffer(self)
    @cython.locals(
        is_ready=cython.bint, chunk=Chunk, out=bytearray, references=References, builder=ReplyBuilder,
        start=Py_ssize_t, before_bytes=Py_ssize_t, reference_bytes=Py_ssize_t, size=Py_ssize_t,
    )
    cpdef Py_ssize_t add(self, object reply, int protocol, Requirement requirement) except -1
    cdef bint _may_overtake(self, object reply) except -1
    @cython.locals(chunk=Chunk)
    cdef Chunk _last_chunk(self, Requirement requirement)
    cdef _replace(self, Chunk chunk, bytes error, ReplyRules rules)
    @cython.locals(count=Py_ssize_t, chunk=Chunk, error=bytes)
    cpdef advance(self, ReplyRules rules, long long now_ms)
    @cython.locals(ready=Chunk)
    cdef _append(self, Chunk chunk)
    @cython.locals(chunk=Chunk, need=Requirement)
    cpdef time_out(self, ReplyRules rules, long long overdue_ms)
    cdef drop_pending(self)
    cpdef drop_ready(self)
