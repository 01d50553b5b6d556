cimport cython

from starling.cluster.engine.command_table cimport CommandEntry, CommandTable
from starling.cluster.engine.invoke cimport invoke
from starling.cluster.engine.propagate cimport Propagation
from starling.cluster.engine.shard_rules cimport log_command, log_queued, log_slots
from starling.cluster.engine.unsafe_writes cimport UnsafeWrites
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.context cimport Context
from starling.cluster.server.event_loop cimport LoopStatistics
from starling.cluster.server.server cimport Server
from starling.cluster.server.slot_stats cimport SlotStats
from starling.cluster.session.acl.user cimport User
from starling.cluster.session.session cimport Session
from starling.cluster.session.waiters cimport Waiters
from starling.cluster.store.clock cimport Clock
from starling.cluster.store.keyspace cimport Keyspace
from starling.protocol.resp.primitives cimport command_bytes

cdef int _SEVERAL_SLOTS


@cython.final
cdef class Executor:
    cdef Server _server
    cdef readonly CommandTable table
    cdef Propagation _propagation
    cdef Replication _replication
    cdef Waiters _waiters
    cdef Clock _clock
    cdef LoopStatistics _loop
    cdef SlotStats _slot_stats
    cdef list _deferred
    cdef Session _serving, _waking
    cdef readonly object unblocker, fast_path
    cdef readonly UnsafeWrites unsafe
    cdef bint _may_write, _lookups_touch
    cdef readonly object hot_keys
    cdef public long long ended_ns

    @cython.locals(context=Context, began_ns=cython.longlong, spent_ns=cython.longlong, dirty=cython.longlong,
                   database=Keyspace, rewritten=list, outer_rewritten=list, has_changed=cython.bint)
    cpdef object call(self, Session session, CommandEntry entry, list argv)
    @cython.locals(usec=cython.longlong)
    cdef inline int _record(self, Session session, CommandEntry entry, list argv, long long spent_ns) except -1
    @cython.locals(context=Context)
    cdef _count_keys(self, Session session, CommandEntry entry, list argv, long long spent_ns)
    @cython.locals(is_atomic=cython.bint)
    cdef int _end_request(
        self, Session session, CommandEntry entry, list argv, object reply, long long spent_ns
    ) except -1
    @cython.locals(entry=CommandEntry, user=User)
    cpdef object call_from_exec(self, Session session, list argv)
    @cython.locals(client=Session)
    cpdef object call_from_script(self, Session session, CommandEntry entry, list argv)
    @cython.locals(entry=CommandEntry, earlier_ns=cython.longlong)
    cpdef object call_from_primary(self, Session session, list argv)
    cpdef bint is_nested(self) except -1
    @cython.locals(depth=cython.int)
    cpdef bint is_writing(self) except -1
    @cython.locals(context=Context)
    cpdef Session current_client(self)
    cpdef bint awaits_reply(self, Session session) except -1
    @cython.locals(has_one_key=cython.bint)
    cdef _track(self, Session session, object mode, CommandEntry entry, list argv)
    @cython.locals(offset=cython.longlong)
    cdef inline int _propagate(self, Session session, int database, list argv, list rewritten, int targets) except -1
    @cython.locals(offset=cython.longlong)
    cdef int _flush(self, Session session, bint together) except -1
    @cython.locals(replicas=cython.longlong)
    cdef inline int _note_writes(self, Session session, long long offset) except -1


cdef _note_modified_streams(Context context, CommandEntry entry, list argv)
