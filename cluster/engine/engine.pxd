cimport cython

from starling.cluster.engine.applier cimport Applier
from starling.cluster.engine.checks cimport Request
from starling.cluster.engine.command_table cimport CommandEntry, CommandTable, common_slot
from starling.cluster.engine.eviction cimport Eviction
from starling.cluster.engine.executor cimport Executor
from starling.cluster.engine.fast_path cimport FastPath
from starling.cluster.engine.propagate cimport Propagation
from starling.cluster.engine.scripts cimport ScriptCalls
from starling.cluster.engine.sessions cimport Sessions
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.event_loop cimport LoopStatistics
from starling.cluster.server.server cimport Server
from starling.cluster.server.slot_stats cimport SlotStats
from starling.cluster.session.acl.user cimport User
from starling.cluster.session.session cimport Session
from starling.cluster.store.clock cimport Clock
from starling.protocol.keyslot cimport key_slot
from starling.protocol.resp.primitives cimport command_bytes

cdef int _NO_KEYS
cdef object _REPLICA


@cython.final
cdef class Engine:
    cdef readonly Executor executor
    cdef Sessions _sessions
    cdef public Server _server
    cdef Replication _replication
    cdef public CommandTable _table
    cdef FastPath _fast_path
    cdef Propagation _propagation
    cdef Applier _applier, _replayer
    cdef public ScriptCalls script_calls
    cdef Eviction _eviction
    cdef dict _postponed
    cdef Clock _clock
    cdef SlotStats _slot_stats
    cdef LoopStatistics _loop
    cdef object _core
    cdef public object on_ack
    cdef dict __dict__
    cdef object __weakref__

    cpdef Session open(self, address, local_address, deliver, close)
    cpdef close(self, Session session)
    @cython.locals(entry=CommandEntry)
    cpdef object serve(self, Session session, list argv)
    @cython.locals(server=Server)
    cpdef object _serve_in_transaction(self, Session session, CommandEntry entry, list argv)
    cdef object _enqueue(self, Session session, list argv)
    cpdef cancel_wait(self, Session session)
    cpdef apply(self, list argv, bytes encoded=*)
    cpdef object _serve_checked(self, Session session, list argv)
    @cython.locals(entry=CommandEntry, user=User, began_ns=cython.longlong, spent_ns=cython.longlong)
    cdef bint _serve_ack(self, Session session, list argv) except -1
    @cython.locals(entry=CommandEntry, found=CommandEntry, request=Request, server=Server)
    cpdef object _run_checks(self, Session session, list argv)
