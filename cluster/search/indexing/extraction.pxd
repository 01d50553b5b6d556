cimport cython

from starling.cluster.store.json.branch cimport text_of
from starling.cluster.store.json.nodes cimport child


@cython.final
cdef class JsonPaths:
    cdef list _paths

    @cython.locals(steps=list, names=list, found=list)
    cpdef list matches(self, object document)
