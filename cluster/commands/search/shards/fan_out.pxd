cimport cython

from starling.cluster.commands.querying.fan_out cimport SlotFanOut
from starling.cluster.server.context cimport Context


@cython.final
cdef class FanOut(SlotFanOut):
    cdef public object definitions
    cdef object _known, _statistics, _aspect
