cimport cython

from starling.cluster.node.standalone.routing.node_stream cimport NodeStream, Replies
from starling.cluster.node.standalone.routing.request cimport Request
from starling.protocol.resp.primitives cimport add_bytes, command_bytes

cdef long long REQUESTS_MAX, _BUFFERED_BYTES_MAX, _REQUEST_BYTES


@cython.final
cdef class Pipeline:
    cdef object _tunnels, _session, _link, _stall_check, _owners
    cdef list _owner_ids, _pending, _unflushed, _repeats
    cdef long long _request_bytes, _paused_count
    cdef bint _is_database_unchecked
    cdef public dict streams
    cdef public set lost_counts
    cdef public tuple overdue
    cdef public Replies replies
    cdef public long long count, due_ms, retry_max_ms
    cdef public bint is_draining, may_resend

    cdef Py_ssize_t memory_bytes(self) except -1
    cpdef begin(self)
    cpdef list owner_ids(self)
    @cython.locals(is_full=cython.bint)
    cdef bint accepts(self) except -1
    cpdef add(self, Request request)
    @cython.locals(stream=NodeStream)
    cdef flush(self)
    @cython.locals(stream=NodeStream)
    cdef _send(self, Request request, list owner_ids)
    @cython.locals(part=Request)
    cdef _step(self, Request request)
    @cython.locals(request=Request, is_new_error=cython.bint)
    cdef bint take_reply(self, bytearray out) except -1
    @cython.locals(taken=Py_ssize_t, piece=bytes)
    cdef bint _take(self, Request request, bytearray out) except -1
    cdef _advance(self, Request request)
    @cython.locals(part=Request, first=Request, is_due=cython.bint)
    cdef bint _resend_parts(self, list parts) except -1
    @cython.locals(first=Request)
    cdef bint _are_optional(self, list parts) except -1
    cdef _resend(self, Request request)
    @cython.locals(is_full=cython.bint)
    cdef throttle(self, bint is_backed_up)
