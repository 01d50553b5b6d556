cimport cython

from starling.cluster.engine.applier cimport Applier
from starling.cluster.engine.command_table cimport CommandEntry, CommandTable
from starling.cluster.engine.checks cimport Request
from starling.cluster.engine.invoke cimport invoke
from starling.cluster.engine.propagate cimport Propagation
from starling.cluster.engine.eviction cimport Eviction
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.cluster.session.acl.user cimport User
from starling.cluster.session.session cimport Session
from starling.cluster.session.waiters cimport Waiters
from starling.cluster.spec.command cimport CommandStats
from starling.cluster.store.clock cimport Clock
from starling.protocol.keyslot cimport key_slot


@cython.final
cdef class Engine:
    cdef public Server _server
    cdef Replication _replication
    cdef public CommandTable _table
    cdef Propagation _propagation
    cdef Applier _applier, _replayer
    cdef Eviction _room
    cdef Waiters _waiters
    cdef Session _serving
    cdef dict _hot, _parked
    cdef bytearray _serving_slots
    cdef int _depth
    cdef public long long ended_ns
    cdef Clock _clock
    cdef object _core
    cdef dict __dict__
    cdef object __weakref__

    @cython.locals(entry=CommandEntry, server=Server, rights=User)
    cpdef object serve(self, Session session, list argv)
    cpdef object _serve_in_transaction(self, Session session, CommandEntry entry, list argv)
    @cython.locals(slot=cython.int)
    cpdef bint _is_here(self, Session session, CommandEntry entry, list argv) except -1
    @cython.locals(server=Server, context=Context, stats=CommandStats, began_ns=cython.longlong,
                   spent_ns=cython.longlong, usec=cython.longlong, dirty=cython.longlong)
    cpdef object _call(self, Session session, CommandEntry entry, list argv)
    cpdef object _call_gated(self, Session session, CommandEntry entry, list argv)
    cpdef object _serve_gated(self, Session session, list argv)
    @cython.locals(entry=CommandEntry, found=CommandEntry, request=Request, server=Server)
    cpdef object _pass_gates(self, Session session, list argv)
    cdef _flush(self, Session session)
    cpdef _wrote(self, Context context, list argv, int targets)
