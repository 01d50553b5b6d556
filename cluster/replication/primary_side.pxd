cimport cython

from starling.cluster.replication.backlog cimport Backlog
from starling.cluster.replication.primary cimport Replica
from starling.cluster.replication.replication cimport Replication


@cython.final
cdef class PrimarySide:
    cdef Replication _replication
    cdef public list links, replicas, waiters
    cdef dict __dict__

    @cython.locals(each=Replica, backlog=Backlog, needed=cython.longlong)
    cpdef trim_backlog(self)
    cpdef acknowledge(self, Replica replica, long long offset, long long now_ms, long long synced_offset=*)
    cpdef wake_waiters(self)
