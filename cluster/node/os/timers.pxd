cimport cython

from starling.cluster.node.os.poller cimport Poller
from starling.cluster.store.clock cimport Clock


@cython.final
cdef class Timers:
    cdef Poller poller
    cdef object out_of_memory
    cdef Clock _clock
    cdef long long _epoch_ms, _elapsed_ms
    cdef object _now_ms

    @cython.locals(elapsed_ms=cython.longlong)
    cpdef object now_ms(self)
    @cython.locals(began_ns=cython.longlong)
    cpdef run_cycle(self, object callback)


@cython.final
cdef class OsTimer:
    cdef Timers _timers
    cdef object _when_ms, _callback, _handle

    cdef _arm(self)
