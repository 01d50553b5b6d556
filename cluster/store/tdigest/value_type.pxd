cimport cython

from starling.cluster.store.tdigest.sketch cimport Sketch
from starling.protocol.value_types cimport DeclaredValue


@cython.final
@cython.no_gc
cdef class TDigest(DeclaredValue):
    pass


@cython.locals(sketch=Sketch, at=Py_ssize_t)
cpdef TDigest _load(object _version, list fields)
cdef _load_node(Sketch sketch, double mean, double weight)
cdef _recover(Sketch sketch, double smallest, double largest)
