cimport cython

from starling.cluster.engine.engine cimport Engine
from starling.cluster.node.clients.traffic cimport Traffic
from starling.cluster.replication.replica cimport AckDue, Apply, PrimaryLink, Write
from starling.cluster.replication.replica_side cimport ReplicaSide
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.server cimport Server
from starling.cluster.server.stored_writes cimport StoredWrites
from starling.cluster.session.session cimport Session
from starling.cluster.store.clock cimport Clock


@cython.final
cdef class PrimaryConnection:
    cdef Server _server
    cdef Replication _replication
    cdef ReplicaSide _replica_side
    cdef Engine _engine
    cdef Clock _clock
    cdef Traffic _traffic
    cdef PrimaryLink _machine
    cdef Session _session
    cdef public object _link
    cdef object _host, _publications, _rdb, _buffer, _rdb_channel, _reported_request
    cdef object _before_reply, _after_requests
    cdef public bint is_stopped
    cdef bint _over, _was_up, _was_comparing, _has_caught_up, _owes_ack, _awaits_disk
    cdef StoredWrites _stored
    cdef dict __dict__

    cpdef _take(self, object data)
    @cython.locals(is_streaming=cython.bint)
    cdef _pause_if_full(self)
    @cython.locals(is_reported=cython.bint, is_ack_due=cython.bint)
    cdef _run_effects(self)
    @cython.locals(is_up=cython.bint, is_news=cython.bint)
    cdef _report_link(self)
    cdef _report_unsaved(self)
    cdef _execute(self, object effect)
    @cython.locals(index=Py_ssize_t, commands=list, replication=Replication, was_consistent=cython.bint)
    cdef _apply(self, Apply batch)
