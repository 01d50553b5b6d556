from starling.cluster.session.session cimport Session
from starling.cluster.store.keyspace cimport Keyspace


cdef class TargetConnection:
    cdef public object address, link, transfer, version, _reader
    cdef public int database
    cdef public long long idle_since_ms


cdef class Transfer:
    cdef object _transfers, _host, _request, _error, _target_id
    cdef Session _session
    cdef Keyspace _database
    cdef TargetConnection _target
    cdef list _awaited, _moved, _unclear, _token_args, _probe_replies
    cdef int _slot
    cdef bint _is_reused, _setup_failed, _awaits_fsync, _has_received, _is_over
    cdef long long _progress_ms, _demotions, _payload_bytes

    cdef _restore(self, bytes key, bint is_in_doubt)
    cpdef replied(self, object reply)
