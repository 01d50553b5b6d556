cimport cython

from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.memory_accounting cimport MemoryAccounting
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.cluster.server.scan_cursors cimport ScanCursors
from starling.cluster.server.stored_writes cimport StoredWrites
from starling.cluster.server.scripting cimport Scripting
from starling.cluster.server.shard_log cimport ShardLog
from starling.cluster.server.slot_stats cimport SlotStats
from starling.cluster.session.acl.user cimport User
from starling.cluster.session.keyspace_events cimport KeyspaceEvents
from starling.cluster.session.monitors cimport Monitors
from starling.cluster.session.pubsub cimport PubSub
from starling.cluster.session.session cimport Session
from starling.cluster.session.tracking cimport TrackingTable
from starling.cluster.session.waiters cimport Waiters
from starling.cluster.session.watches cimport Watches
from starling.cluster.store.clock cimport Clock
from starling.cluster.store.keyspace cimport Keyspace


@cython.final
cdef class Server:
    cdef public Clock clock
    cdef public Replication replication
    cdef public AofBuffer aof_buffer
    cdef readonly StoredWrites stored
    cdef public Watches watches
    cdef public Waiters waiters
    cdef public KeyspaceEvents events
    cdef public TrackingTable tracking
    cdef public Monitors monitors
    cdef public MemoryAccounting memory
    cdef public Scripting scripting
    cdef public PubSub pubsub
    cdef public ShardLog shard_log
    cdef public ScanCursors scan_cursors
    cdef public SlotStats slot_stats
    cdef public object options, core, statistics, lazy_free, host, runner, slot_state, random
    cdef bytes _spread_flags
    cdef public object spread, users, maintenance, primary_side, replica_side
    cdef public dict sessions, pauses
    cdef public list databases
    cdef public bint exports_slots, is_oom, is_sharded, lacks_shared_state
    cdef public bint is_loading
    cdef public set in_transfer
    cdef public long long dirty
    cdef public long long slow_threshold_usec, min_replicas, tracked_keys_max
    cdef public object health, sickness, tls_reload_error
    cdef public bint near_limit, save_failed, lacks_in_sync_replicas, awaits_in_sync_replicas
    cdef dict __dict__
    cdef object __weakref__

    cpdef bint is_spread(self, Py_ssize_t database) except -1
    cpdef int counted_slot(self, Session session) except -3
    cpdef PubSub pubsub_of(self, Session session)
    @cython.locals(user=User)
    cpdef authenticate_as_default(self, Session session)
    cpdef authenticate(self, Session session, User user, bint is_logged_in=*)
    @cython.locals(user=User)
    cpdef bint is_protected(self) except -1
    cpdef key_changed(self, object database, object key, object event, object by=*)
    @cython.locals(keyspace=Keyspace)
    cpdef bint is_hidden(self, object database, object key) except -1
    cpdef bint propagates(self) except -1
    cpdef bint has_neared_limit(self) except -1
    cpdef bint limits_memory(self) except -1
