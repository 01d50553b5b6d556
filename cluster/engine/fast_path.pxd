cimport cython

from starling.cluster.core.data.count cimport Count
from starling.cluster.core.state.replicated_slots cimport ReplicatedSlots
from starling.cluster.engine.command_table cimport CommandEntry, CommandTable, merge_slots
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.server cimport Server
from starling.cluster.session.acl.user cimport User
from starling.cluster.session.session cimport Session
from starling.protocol.keyslot cimport key_slot
from starling.protocol.resp.large_bulks cimport is_huge
from starling.protocol.resp.primitives cimport command_bytes

cdef int _NO_KEYS, _SEVERAL_SLOTS, _HOME_SLOT
cdef object _NORMAL


@cython.final
cdef class FastPath:
    cdef list _deletions
    cdef Server _server
    cdef Replication _replication
    cdef ReplicatedSlots _replicated_slots
    cdef Count _inputs
    cdef long long _inputs_when_serving
    cdef bytearray _serving_slots
    cdef CommandTable _table
    cdef object _core

    @cython.locals(user=User, argc=Py_ssize_t)
    cpdef bint allows(self, Session session, CommandEntry entry, list argv) except -1
    cpdef bint allows_reads(self) except -1
    cpdef bint allows_writes(self) except -1
    cdef bint _is_comparing_data(self) except -1
    cdef bint _lacks_good_replicas(self) except -1
    cdef bint _reads_here(self, Session session) except -1
    @cython.locals(slot=cython.int)
    cdef inline bint _serves_keys(self, Session session, CommandEntry entry, list argv) except -1
    cdef bint _may_need_home(self, Session session, CommandEntry entry) except -1
    @cython.locals(entry=CommandEntry, slot=cython.int, common=cython.int, argv=list)
    cdef bint _may_run_queue(self, Session session) except -1
    cpdef int with_watched(self, Session session, int slot) except -3


cdef bint _is_plain(Session session) except -1
