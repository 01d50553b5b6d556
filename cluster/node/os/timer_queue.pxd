cimport cython

from starling.cluster.node.os.poller cimport Poller
from starling.cluster.store.clock cimport Clock

cdef int _LATE_NS, _CANCELLED_MIN


@cython.final
cdef class OsTimer:
    cdef TimerQueue queue
    cdef readonly object callback

    cpdef fire(self)


@cython.final
cdef class TimerQueue:
    cdef Poller poller
    cdef Clock _clock
    cdef readonly list _heap
    cdef long long cancelled, _added, _returns_ns

    cdef add(self, object due_ns, OsTimer timer)
    cpdef return_within(self, long long wait_ns)
    @cython.locals(ends_ns=cython.longlong, now_ns=cython.longlong, due_ns=cython.longlong)
    cpdef run(self, long long wait_ns)
    @cython.locals(timer=OsTimer)
    cdef object _next_ns(self, object latest_ns)
    @cython.locals(timer=OsTimer, now_ns=object)
    cpdef fire_due(self)
    @cython.locals(began_ns=cython.longlong)
    cpdef run_cycle(self, object callback)
