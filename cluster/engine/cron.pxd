cimport cython

from starling.cluster.engine.expiry cimport has_expired
from starling.cluster.engine.propagate cimport Propagation
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.event_loop cimport LoopStatistics
from starling.cluster.server.server cimport Server


cdef class EngineCron:
    cdef Server _server
    cdef Propagation _propagation
    cdef LoopStatistics _loop
    cdef object _eviction, _unblocker, _scripts, _retry_postponed, _import_stage
    cdef tuple _refreshed_for
    cdef bint _is_busy, _has_expired
    cdef long long _shrink_ms, _refresh_ms
    cdef dict __dict__

    @cython.locals(server=Server, replication=Replication, now_ms=cython.longlong)
    cdef _refresh(self)
    @cython.locals(server=Server)
    @cython.locals(server=Server, now_ms=cython.longlong)
    cdef _end_tick(self)
    @cython.locals(server=Server)
    cdef _measure_stale_keys(self)
    cpdef _start_cycle(self)
    @cython.locals(server=Server)
    cdef bint _has_work(self) except -1
