cimport cython

from starling.cluster.node.os.poller cimport Poller
from starling.cluster.node.os.timer_queue cimport OsTimer, TimerQueue
from starling.cluster.store.clock cimport Clock


@cython.final
cdef class Timers:
    cdef TimerQueue _queue
    cdef Poller poller
    cdef object out_of_memory
    cdef Clock _clock
    cdef long long _epoch_ms, _elapsed_ms
    cdef object _now_ms

    @cython.locals(elapsed_ms=cython.longlong)
    cpdef object now_ms(self)
    cpdef OsTimer call_at(self, object when_ms, object callback)
