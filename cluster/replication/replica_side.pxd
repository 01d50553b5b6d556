cimport cython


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
    cdef public long long primary_offset
    cdef public bint avoids_rdb_channel


cdef class ReplicaSide:
    cdef public LinkStatus link
    cdef dict __dict__
