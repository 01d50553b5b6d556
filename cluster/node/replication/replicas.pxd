cimport cython

from starling.cluster.engine.write_acks cimport WriteAcks
from starling.cluster.node.clients.connections cimport ClientConnection
from starling.cluster.node.clients.registry cimport Clients
from starling.cluster.node.replication.channel cimport ReplicaChannel
from starling.cluster.replication.backlog cimport Backlog
from starling.cluster.replication.replication cimport Replication
from starling.cluster.session.session cimport Session
from starling.cluster.store.values.integers cimport parse_integer


@cython.final
cdef class ReplicaLinks:
    cdef Replication _replication
    cdef Clients _clients
    cdef WriteAcks _write_acks
    cdef dict _channels
    cdef object _host, _call_soon, _replica_acked
    cdef dict __dict__

    @cython.locals(is_one_behind=cython.bint)
    cdef _feed_all(self)
    @cython.locals(connection=ClientConnection, backlog=Backlog, offset=cython.longlong, takes_stream=cython.bint)
    cdef bint _feed(self, ReplicaChannel channel) except -1
    cpdef bint _can_apply(self, ReplicaChannel channel, object offset) except -1
    cpdef _take_ack(self, Session session, list argv)
    cdef object _acknowledged(self, ReplicaChannel channel, bytes value, list argv)


cdef object _integer(object text)
