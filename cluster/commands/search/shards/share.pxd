cimport cython

from starling.cluster.commands.querying.share cimport SlotShare
from starling.cluster.server.context cimport Context


@cython.final
cdef class Share(SlotShare):
    cdef public object definitions
    cdef list _leaving

    cdef _list_moving(self, object index)
    cdef _visible(self)
