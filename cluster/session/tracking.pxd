cdef class TrackingTable:
    cdef public bint is_used
    cdef public object clients, served, awaits_reply, deliver
    cdef object _sessions, _readers, _oldest, _prefix_clients, _changed, _deferred
    cdef public long long item_count
    cdef long long _effort_keys, _name_bytes

    cpdef bint exceeds(self, long long keys_max) except -1
