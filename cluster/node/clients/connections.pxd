cimport cython

from starling.cluster.engine.engine cimport Engine
from starling.cluster.engine.requirement cimport Requirement
from starling.cluster.engine.waiting_replies cimport WaitingConnection
from starling.cluster.node.clients.account cimport MemoryAccount
from starling.cluster.node.clients.addresses cimport format_address
from starling.cluster.node.clients.output_limit cimport OutputLimit, counted_reply_bytes
from starling.cluster.node.clients.registry cimport Clients
from starling.cluster.node.clients.replies cimport ReplyQueue
from starling.cluster.node.clients.requests cimport RequestQueue
from starling.cluster.node.clients.router cimport RequestRouter
from starling.cluster.node.clients.stalls cimport StallCheck
from starling.cluster.node.runtime.link_output cimport LinkOutput, output_of
from starling.cluster.server.context cimport Context
from starling.cluster.session.session cimport Session
from starling.cluster.store.clock cimport Clock
from starling.protocol.resp.large_bulks cimport is_large
from starling.protocol.resp.primitives cimport trimmed

cdef long long BACKED_UP_BYTES, HELD_BYTES_PAUSE, RECHECK_NS, SLICE_NS, UNPARSED_BYTES_PAUSE
cdef int _NEW, _OPEN, _WAITING, _BLOCKED, _ENDED, _ENDED_WAITING, _CLOSING, _CLOSED
cdef int _ADMIT, _WAIT, _BLOCK, _REPLY, _END, _STOP, _FREE
cdef object _REPLICA, _LATER, _NO_REPLY
cdef tuple _NEXT_STATES


cdef class ClientConnection(WaitingConnection):
    cdef readonly Session session
    cdef readonly MemoryAccount account
    cdef public long long last_read_ms
    cdef public object on_closed, pending_stream_bytes
    cdef public bint lingers
    cdef Clients _clients
    cdef readonly RequestQueue _requests
    cdef ReplyQueue _replies
    cdef RequestRouter _router
    cdef LinkOutput _output
    cdef StallCheck _stall_check
    cdef OutputLimit _output_limit
    cdef int _state
    cdef object _origin, _link, _timer
    cdef bint _is_running, _is_yielding, _is_paused, _is_limited, _is_routed
    cdef list _began_queue
    cdef long long _began_offset, _timer_ms, _unsent_before_bytes
    cdef object __weakref__

    @cython.locals(before=cython.int)
    cdef _apply(self, int event)
    @cython.final
    cdef inline bint _is_reading(self) noexcept
    @cython.final
    cdef inline bint _is_waiting(self) noexcept
    @cython.locals(context=Context, local_address=tuple, session=Session)
    cpdef admit(self, object link, StallCheck stall_check)
    cpdef connected(self, object link)
    cpdef received(self, bytes data)
    cpdef peer_closed(self)
    cpdef _free(self)
    cdef _drop_pending(self)
    cpdef run(self)
    cdef _fail(self, object error)
    @cython.locals(is_last=cython.bint, due_ms=cython.longlong)
    cdef _run(self)
    @cython.final
    cdef inline bint _may_serve(self) except -1
    @cython.locals(clock=Clock, began_ns=cython.longlong, context=Context)
    @cython.final
    cdef inline _serve_requests(self)
    @cython.final
    cdef inline long long _now_ms(self) except *
    @cython.locals(began_count=cython.longlong, now_ms=cython.longlong, is_late=cython.bint)
    @cython.final
    cdef inline _serve_until(self, long long ends_ns)
    cdef _reject_input(self, object error)
    cdef _reject_timed_out(self)
    cdef _begin_wait(self)
    cdef _yield(self)
    cdef _wake_at(self, long long when_ms)
    cpdef wait_changed(self)
    cdef _check_cancel(self)
    @cython.locals(context=Context)
    cpdef finish(self, object reply)
    @cython.locals(began_offset=cython.longlong, need=Requirement, size=Py_ssize_t, total=Py_ssize_t)
    @cython.final
    cdef inline _add_reply(self, object reply, list argv, long long began_count, long long now_ms)
    cdef _check_reply(self, Py_ssize_t total_bytes, Py_ssize_t size_bytes)
    @cython.locals(need=Requirement)
    cpdef deliver(self, object value)
    cpdef write(self, object data)
    @cython.locals(was_full=cython.bint)
    cpdef release(self, long long overdue_ms=*)
    @cython.locals(replies=ReplyQueue)
    @cython.final
    cdef inline _send_late(self)
    @cython.final
    cdef inline bint _awaits_stream(self) except -1
    @cython.locals(size=Py_ssize_t)
    cpdef send(self)
    @cython.final
    cdef inline _write_ready(self, bytearray out)
    cdef _end(self)
    cdef _write_pieces(self, bytearray out)
    @cython.final
    cdef inline _write(self, object data, Py_ssize_t size)
    @cython.final
    cdef inline _apply_limits(self)
    @cython.locals(may_grow=cython.bint, must_pause=cython.bint)
    cdef _limit_input(self)
    cdef _update_login(self)
    cpdef bint check_output(self, Py_ssize_t unwritten_bytes=*, Py_ssize_t counted_bytes_min=*) except -1
    cpdef Py_ssize_t input_bytes(self) except -1
    cpdef Py_ssize_t output_bytes(self) except -1
    cpdef Py_ssize_t unsent_bytes(self) except -1
    cpdef socket_state(self)
