cimport cython

from starling.cluster.engine.engine cimport Engine
from starling.cluster.engine.reply_rules cimport ReplyRules
from starling.cluster.engine.waiting_replies cimport WaitingConnection, WaitingReplies
from starling.cluster.engine.write_acks cimport WriteAcks
from starling.cluster.node.clients.account cimport MemoryAccount
from starling.cluster.node.clients.addresses cimport format_address, is_local
from starling.cluster.node.clients.memory cimport ClientMemory
from starling.cluster.node.clients.stalls cimport Stalls
from starling.cluster.node.clients.traffic cimport Traffic
from starling.cluster.server.server cimport Server
from starling.protocol.resp.reader cimport Limits
from starling.protocol.reused_lists cimport drop_all


@cython.final
cdef class Clients:
    cdef public object host, now_ms, before_requests, after_requests
    cdef readonly Stalls stalls
    cdef readonly Server server
    cdef readonly Engine engine
    cdef readonly WriteAcks write_acks
    cdef readonly ReplyRules rules
    cdef readonly WaitingReplies waiting
    cdef readonly Limits limits
    cdef readonly dict connections, ended
    cdef public ClientMemory memory
    cdef public Traffic traffic
    cdef public bint is_stream_due, is_in_batch, is_stopping
    cdef public long long reply_bytes_max, checked_ns
    cdef list _stream_waiters, _spare_waiters
    cdef object _local_address, _local_name
    cdef dict _unblocked
    cdef dict __dict__
    cdef object __weakref__

    cdef wait_for_stream(self, object connection)
    @cython.locals(connection=WaitingConnection, connections=list, spare=list)
    cpdef stream_flushed(self)
    cdef bytes refusal(self, object origin, object link)
    cdef object local_name(self, tuple address)
    cdef bint _admit(self, object origin) except -1
    cdef forget(self, object connection, MemoryAccount account, bint is_limited)
    cdef continue_soon(self, object connection)
