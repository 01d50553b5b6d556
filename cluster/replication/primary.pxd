cimport cython


@cython.final
cdef class Replica:
    # The order is that of the constructor's parameters.
    cdef public long long session_id
    cdef public str host
    cdef public long long port
    cdef public str announced_host, state
    cdef public long long ack_offset, synced_offset, ack_ms
    cdef public bint supports_eof, supports_psync2, supports_rdb_channel
    cdef public object main_session_id, rdb_version
    cdef public str probe
    cdef public bint rdb_only
    cdef public object rdb_parts
    cdef public bint old_protocol
    cdef public str node_id, primary_id
    cdef public object data, offer, told_epoch
    cdef public long long told_offset, diverged_at, next_offset
    cdef public object unsent_bytes
    cdef public bint is_leaving
    cdef public long long features
    cdef public str archive_id
    cdef public object kept

    cpdef bint knows_epoch(self, object epoch) except -1
