cimport cython

from starling.cluster.replication.backlog cimport Backlog
from starling.cluster.replication.divergence cimport Divergence
from starling.cluster.replication.formats cimport Formats
from starling.cluster.replication.primary cimport Replicas
from starling.protocol.reused_lists cimport drop_all

cdef object _CURRENT
cdef bytes _GETACK


@cython.final
cdef class LinkStatus:
    # The order is that of the constructor's parameters.
    cdef public str state
    cdef public long long down_since_ms, last_io_ms
    cdef public object sync_total_bytes
    cdef public long long sync_read_bytes, fresh_ms
    cdef public bint was_up, is_comparing
    cdef public str sync_error, error
    cdef public long long failed_syncs, retry_delay_ms
    cdef public bint wants_full_sync
    cdef public object primary_offset
    cdef public bint avoids_rdb_channel


cdef class Replication:
    cdef public Backlog backlog
    cdef public Divergence divergence
    cdef public Formats formats
    cdef public LinkStatus link
    cdef public Replicas attachments
    cdef public object primary, id, ancestors, pinned
    cdef public object on_outgoing, on_unrecorded, applied_database
    cdef public object node_id, _options, data
    cdef public bint has_outdated_proof
    cdef public long long offset, data_offset, written_offset, synced_offset
    cdef public long long data_generation, unpropagated_changes
    cdef public list unrecorded
    cdef readonly list replicas
    cdef readonly list _outgoing
    cdef public int database
    cdef bint _must_select
    cdef dict __dict__
    cdef object __weakref__

    cpdef bint awaits_aof(self) except -1
    cpdef bint feeds_anyone(self) except -1
    cpdef feed(self, bytes data, int database=*)
    cpdef feed_verbatim(self, bytes data)
    cpdef flush_outgoing(self)
    cpdef trim_backlog(self)
    cpdef ask_for_acks(self)
    cdef _feed_command(self, bytes data)
    cdef _append(self, bytes data)
