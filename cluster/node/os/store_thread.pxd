cimport cython

from starling.cluster.node.os.store_calls cimport StoreJob
from starling.cluster.node.os.transmit cimport receive, send


@cython.final
cdef class StoreThread:
    cdef readonly StoreJob job
    cdef object _poller, _done
    cdef bint _is_closed
    cdef int _channel

    cpdef bint is_busy(self) except -1
    cpdef start(self, object done)


@cython.final
cdef class StoreThreads:
    cdef object _poller
    cdef StoreThread _thread

    cpdef StoreThread idle(self)
