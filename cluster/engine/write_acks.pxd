cimport cython

from starling.cluster.core.data.count cimport Count
from starling.cluster.engine.copy_waits cimport Wait
from starling.cluster.engine.replica_progress cimport Progress, ReplicaProgress
from starling.cluster.engine.requirement cimport Requirement
from starling.cluster.engine.unsafe_writes cimport UnsafeWrites
from starling.cluster.engine.waiting_replies cimport WaitingReplies
from starling.cluster.replication.primary cimport Replica
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.server cimport Server
from starling.cluster.server.stored_writes cimport StoredWrites
from starling.cluster.session.session cimport Session
from starling.protocol.reused_lists cimport holds


@cython.final
cdef class WriteAcks:
    cdef public bint is_on
    cdef public long long acknowledged, confirmed
    cdef readonly WaitingReplies waiting
    cdef readonly object copies
    cdef Wait _disk_wait
    cdef dict _replica_waits
    cdef UnsafeWrites _unsafe
    cdef StoredWrites _stored
    cdef Server _server
    cdef Replication _replication
    cdef ReplicaProgress _progress
    cdef long long _written, _client_offset, _start_offset, _getack_offset, _now_ms, _request_ms
    cdef long long _timeouts_from_ms, _timeout_ms, _patience_ms, _lease_ends_ms, _owned_ms
    cdef bint _can_be_failed_over, _is_replica
    cdef readonly bint is_alone
    cdef list _stable_set
    cdef Count _inputs
    cdef long long _core_inputs
    cdef object _core, _read_ms, _epoch, _held_read
    cdef dict __dict__

    cdef inline int _follow_core(self) except -1
    cdef int _read_core(self) except -1
    cdef bint _is_unused(self, long long now_ms) except -1
    cpdef bint covers(self, Session session, long long now_ms) except -1
    cpdef long long deadline_ms(self) noexcept
    cpdef bint note_write(self, long long offset) except -1
    @cython.locals(offset=cython.longlong)
    cpdef bint is_any_read_safe(self) except -1
    cpdef bint may_show(self, long long offset) except -1
    cpdef hold_read(self, Requirement need, long long offset)
    @cython.locals(safe=cython.longlong)
    cpdef bint is_met(self, Requirement need) except -1
    cpdef long long await_all_changes(self) except *
    cpdef long long read_lease_ends_ms(self) except *
    @cython.locals(wait=Wait, now_ms=cython.longlong)
    cpdef bint wants_acks(self) except -1
    cpdef await_disk(self, long long aof_bytes)
    cpdef bint advance_alone(self) except -1
    cpdef disk_advanced(self)
    @cython.locals(before=cython.longlong, wait=Wait)
    cpdef bint acked(self, Replica replica, long long offset) except -1
    @cython.locals(each=Progress)
    cdef bint _advance_stable(self) except -1
    @cython.locals(each=Progress)
    cdef _advance(self, long long safe, list members, bint is_enough)
    cdef _update_slot_ownership(self, long long now_ms)
    cdef bint _was_without_slots(self) except -1
    cdef bint _has_no_successor(self) except -1
