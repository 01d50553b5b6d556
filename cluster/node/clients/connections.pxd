cimport cython

from starling.cluster.engine.engine cimport Engine
from starling.cluster.engine.held_replies cimport HeldReplies
from starling.cluster.engine.write_acks cimport WriteAcks
from starling.cluster.node.clients.addresses cimport format_address, is_local
from starling.cluster.node.clients.output_limit cimport OutputLimit, counted_reply_bytes
from starling.cluster.node.clients.registry cimport Clients
from starling.cluster.node.clients.traffic cimport Traffic
from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.cluster.server.slot_stats cimport SlotStats
from starling.cluster.session.session cimport Session
from starling.cluster.session.unread_input cimport UnreadInput
from starling.cluster.store.clock cimport Clock
from starling.protocol.resp.builder cimport ReplyBuilder
from starling.protocol.resp.large_bulks cimport References, is_large
from starling.protocol.resp.primitives cimport new_buffer, trimmed
from starling.protocol.resp.reader cimport RequestReader
from starling.protocol.resp.writer cimport encode

cdef long long HELD_BYTES_PAUSE, RECHECK_NS, SLICE_NS


@cython.final
cdef class ClientConnection:
    cdef public Session session
    cdef public long long last_read_ms
    cdef public object on_closed, pending_stream_bytes
    cdef Clock _clock
    cdef Engine _engine
    cdef RequestReader _reader
    cdef UnreadInput _unread
    cdef public object _link
    cdef Clients _clients
    cdef Traffic _traffic
    cdef SlotStats _slot_stats
    cdef OutputLimit _output_limit
    cdef WriteAcks _acks
    cdef HeldReplies _held
    cdef bytearray _out
    cdef References _references
    cdef list _awaiting_stream
    cdef Py_ssize_t _awaiting_bytes, _written_bytes
    cdef object _origin, _shared, _link_write, _link_unsent_bytes
    cdef bint _is_limited, _was_connected, _waiting, _resumed
    cdef long long _bytes_unread, _began_offset, _slice_ends_ns, _unsent_before_bytes, _replied_bytes
    cdef object __weakref__

    @cython.locals(context=Context, local_address=tuple)
    cpdef connected(self, object link)
    @cython.locals(server=Server)
    cdef bytes _refusal(self, object link)
    cdef _update_limits(self)
    cpdef close(self)
    cpdef received(self, bytes data)
    cdef _parse_unread(self)
    cdef _drop_unread(self)
    @cython.locals(began_ns=cython.longlong, context=Context, out=bytearray)
    cpdef _process(self)
    @cython.locals(reply_bytes_max=cython.longlong, is_limited=cython.bint, start=Py_ssize_t, size=Py_ssize_t)
    cdef _serve_all(self, bytearray out)
    cdef bytearray _adopt(self, ReplyBuilder reply, bytearray out)
    @cython.locals(size=Py_ssize_t)
    cdef _encode(self, object reply, bytearray out, References references)
    cdef _serve_holding(self, bytearray out)
    @cython.locals(now_ms=cython.longlong, ends_ms=cython.longlong, was_full=cython.bint)
    cpdef release(self, bint abort=*)
    cdef _flush_aof(self)
    @cython.locals(is_held=cython.bint, start=Py_ssize_t, size=Py_ssize_t)
    cdef bint _reply(self, object reply, list argv, bytearray out, References references) except -1
    cpdef deliver(self, object value)
    @cython.locals(size=Py_ssize_t)
    cpdef write(self, object data)
    cdef _write_replies(self, bytearray out, References references, bint is_message=*)
    cdef _await_stream(self, object data)
    cpdef unsent_bytes(self)
    cpdef output_bytes(self)
