cdef class Replication:
    cdef public object primary, backlog, id, ancestors, pinned, divergence, formats
    cdef public object on_outgoing, on_unrecorded, applied_database
    cdef public object link, attachments, node_id, synced_offset, _options, _catches_up_at
    cdef public bint has_outdated_proof
    cdef public long long offset, data_offset, written_offset, data_generation, unpropagated_changes
    cdef public list unrecorded
    cdef readonly list replicas
    cdef list _outgoing
    cdef public int database
    cdef bint _must_select
    cdef dict __dict__
    cdef object __weakref__

    cpdef bint feeds_anyone(self) except -1
    cpdef feed(self, bytes data, int database=*)
    cpdef feed_verbatim(self, bytes data)
    cpdef list take_outgoing(self)
    cpdef trim_backlog(self)
    cpdef ask_for_acks(self)
    cdef _feed_command(self, bytes data)
    cdef _append(self, bytes data)
