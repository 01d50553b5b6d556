cimport cython

from starling.cluster.replication.backlog cimport Backlog
from starling.cluster.replication.divergence cimport Divergence
from starling.cluster.replication.formats cimport Formats
from starling.protocol.reused_lists cimport drop_all

cdef bytes _GETACK


cdef class Replication:
    cdef public object primary, links, id, ancestors, pinned
    cdef public Backlog backlog
    cdef public Divergence divergence
    cdef public Formats formats
    cdef public list unrecorded, _outgoing
    cdef public long long offset, data_offset, written_offset, data_generation, unpropagated_changes
    cdef public int database
    cdef public bint _must_select, _is_from_aof, has_outdated_proof, is_enabling_aof, is_takeover, offset_frozen
    cdef public bint aof_failed
    cdef public long long synced_offset, loaded_aof_offset
    cdef public object data, earlier_ids, _options, _rng, _token

    cpdef bint awaits_aof(self) except -1
    cpdef bint is_applied(self) except -1
    cpdef long long applied_offset(self) noexcept
    cpdef bint feeds_anyone(self) except -1
    cpdef feed(self, bytes data, int database=*)
    cpdef feed_verbatim(self, bytes data, bint has_replicas)
    cpdef bytes flush_outgoing(self)
    cpdef long long stream_bytes(self) except? -1
    cpdef ask_for_acks(self)
    @cython.final
    cdef inline int _feed_command(self, bytes data) except -1
    @cython.final
    cdef inline int _append(self, bytes data) except -1
