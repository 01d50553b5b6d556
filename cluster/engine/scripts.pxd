cimport cython

from starling.cluster.engine.command_table cimport CommandEntry, CommandTable, merge_slots
from starling.cluster.engine.executor cimport Executor
from starling.cluster.engine.fast_path cimport FastPath
from starling.cluster.engine.propagate cimport Propagation
from starling.cluster.replication.replication cimport Replication
from starling.cluster.scripting.bridge cimport Bridge
from starling.cluster.scripting.time_slices cimport TimeSlicer
from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.cluster.server.scripting cimport RunningScript, Scripting
from starling.cluster.server.shard_log cimport ShardLog
from starling.cluster.session.acl.user cimport User
from starling.cluster.session.session cimport Session
from starling.protocol.keyslot cimport key_slot

cdef int _NO_KEYS, _SEVERAL_SLOTS
cdef object _PLAIN_ORIGIN


cdef bint _declares(frozenset flags, str flag) except -1


@cython.final
cdef class ScriptCalls:
    cdef public int protocol
    cdef Server _server
    cdef Replication _replication
    cdef CommandTable _table
    cdef FastPath _fast_path
    cdef Propagation _propagation
    cdef object _retry_postponed, _start, _finish, _on_abandoned, _view
    cdef Executor _executor
    cdef tuple _request
    cdef TimeSlicer _slicer
    cdef bytearray _serving_slots
    cdef list _when_idle
    cdef Bridge _bridge
    cdef RunningScript _running
    cdef Context _context
    cdef long long _began_ns, _load_began_ns
    cdef int _calls_left
    cdef bint _has_left_slot
    cdef Scripting _scripting
    cdef Session _session, _sliced_session
    cdef dict __dict__

    cpdef object serve(self, Session session, CommandEntry entry, list argv)
    cpdef object run_lua(self, Context ctx, object script, bytes name, frozenset flags, Py_ssize_t key_count,
                         bint is_function, bint reads_only)
    cdef RunningScript _begin(self, Context ctx, bytes name, frozenset flags, bint is_function,
                              bint reads_only)
    cdef _end(self)
    cdef _check(self, bytes name, frozenset flags, Session session, bint reads_only)
    @cython.locals(client=Session, session=Session)
    cdef _inherit_client(self, Context ctx)
    @cython.locals(entry=CommandEntry)
    cpdef object call(self, list argv)
    @cython.locals(argc=int, server=Server, running=RunningScript, client=Session, user=User,
                   fast_path_allowed=cython.bint)
    cdef object _check_command(self, CommandEntry entry, list argv)
    @cython.locals(slot=int, server=Server, client=Session)
    cdef object _check_slot(self, CommandEntry entry, list argv, RunningScript running)
    @cython.locals(script=CommandEntry, declared=int, log=ShardLog)
    cdef _log_undeclared(self, CommandEntry entry, list argv, int slot, RunningScript running)
