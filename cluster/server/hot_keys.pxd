cimport cython

from starling.cluster.store.clock cimport Clock
from starling.protocol.keyslot cimport key_slot


@cython.final
cdef class _Counter:
    cdef double rank, weight


@cython.final
cdef class Ranking:
    cdef dict _counters
    cdef double _floor

    @cython.locals(counter=_Counter)
    cpdef add(self, bytes key, double weight)
    @cython.locals(each=_Counter, floor=cython.double)
    cdef _drop_half(self)
    @cython.locals(each=_Counter)
    cpdef list top(self, count)


@cython.final
cdef class Metric:
    cdef readonly double total, selected, sampled
    cdef readonly Ranking ranking

    @cython.locals(share=cython.double, key=bytes)
    cdef add(self, double cost, Py_ssize_t key_count, list selected_keys, bint is_sampled)


@cython.final
cdef class HotKeys:
    cdef readonly object options, started_unix_ms
    cdef readonly Metric cpu_ns, net_bytes
    cdef object _host, _random, _slots
    cdef Clock _clock
    cdef tuple _started, _ended
    cdef list _keys
    cdef long long _ends_ms, _ratio, _client_id, _key_count
    cdef bint _is_active, _is_sampled

    cpdef add_call(self, long long client_id, list keys, long long spent_ns, long long request_bytes)
    cpdef add_reply(self, long long client_id, long long size_bytes)
    cpdef bint is_tracking(self) except -1
