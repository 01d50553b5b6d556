cimport cython

from starling.cluster.durability.group_commit cimport GroupCommit
from starling.cluster.engine.write_acks cimport WriteAcks
from starling.cluster.node.clients.connections cimport ClientConnection
from starling.cluster.node.clients.registry cimport Clients
from starling.cluster.node.persistence.aof.positions cimport PositionAnnotations
from starling.cluster.node.replication.channel cimport ReplicaChannel
from starling.cluster.replication.backlog cimport Backlog
from starling.cluster.replication.primary_side cimport PrimarySide
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.stored_writes cimport StoredWrites
from starling.cluster.session.session cimport Session
from starling.cluster.store.values.integers cimport parse_integer
from starling.protocol.resp.large_bulks cimport is_large
from starling.protocol.reused_lists cimport holds

cdef Py_ssize_t UNSENT_BYTES_PAUSE
cdef str _ONLINE, _SEND_BULK


@cython.final
cdef class ReplicaLinks:
    cdef Replication _replication
    cdef PrimarySide _primary_side
    cdef PositionAnnotations _annotations
    cdef Clients _clients
    cdef WriteAcks _write_acks
    cdef StoredWrites _stored
    cdef GroupCommit _group_commit
    cdef bint _is_held_back
    cdef dict _channels
    cdef object _host, _call_soon, _replica_acked
    cdef public object _bound_flush
    cdef bytes _piece
    cdef long long _piece_offset
    cdef dict __dict__

    @cython.locals(is_one_behind=cython.bint)
    cdef _feed_all(self, bytes newest)
    @cython.locals(connection=ClientConnection, backlog=Backlog, offset=cython.longlong, end=cython.longlong, piece=bytes,
                   takes_stream=cython.bint)
    cdef bint _feed(self, ReplicaChannel channel) except -1
    cdef long long _stream_end(self, object replica) except *
    cpdef bint _can_apply(self, ReplicaChannel channel, long long offset) except -1
    cpdef _take_ack(self, Session session, list argv)
    cdef object _acknowledged(self, ReplicaChannel channel, bytes value, list argv)


cdef object _integer(object text)
