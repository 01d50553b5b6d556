cimport cython

from starling.cluster.core.data.count cimport Count
from starling.cluster.engine.ack_requirement cimport AckRequirement
from starling.cluster.engine.replica_progress cimport Progress, ReplicaProgress
from starling.cluster.replication.primary cimport Replica
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Connection, Session
from starling.protocol.reused_lists cimport holds

cdef object _NORMAL, _PUBSUB


cdef class WaitingConnection(Connection):
    cpdef send(self)
    cpdef release(self, long long overdue_ms=*)
    cpdef aof_flushed(self)


@cython.final
cdef class WriteAcks:
    cdef public bint is_on
    cdef public long long acknowledged, confirmed
    cdef public dict _waiting
    cdef Server _server
    cdef Replication _replication
    cdef ReplicaProgress _progress
    cdef long long _written, _client_offset, _start_offset, _getack_offset, _now_ms
    cdef long long _timeouts_from_ms, _timeout_ms, _patience_ms, _lease_ends_ms, _owned_ms
    cdef bint _can_be_failed_over, _is_replica, _is_alone
    cdef list _stable_set
    cdef Count _inputs
    cdef long long _core_inputs
    cdef object _core, _epoch, _unconfirmed, _held_read
    cdef dict __dict__

    cdef _follow_core(self)
    @cython.locals(offset=cython.longlong, deadline_ms=cython.longlong, is_client=cython.bint, redirects=cython.bint)
    cpdef AckRequirement requirement_for(self, Session session, list argv, object reply, long long before,
                                         long long now_ms)
    cdef long long _await_all_changes(self) except *
    cdef bint _lists_migrating_slot(self, object spec, list argv) except -1
    cpdef long long read_lease_ends_ms(self) except *
    cpdef wait(self, object connection)
    cpdef forget(self, object connection)
    @cython.locals(connection=WaitingConnection)
    cpdef release(self, long long overdue_ms=*)
    cpdef bint wants_acks(self) except -1
    cpdef bint advance_alone(self) except -1
    cpdef bint acked(self, Replica replica, long long offset) except -1
    @cython.locals(safe=cython.longlong, each=Progress)
    cdef _update_offsets(self)
    cdef _update_slot_ownership(self, long long now_ms)
    cdef bint _was_without_slots(self) except -1
    cdef bint _has_no_successor(self) except -1
