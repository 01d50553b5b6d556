cimport cython

from starling.cluster.replication.replication cimport Replication


@cython.final
cdef class SavedWrites:
    cdef Replication _replication
    cdef list _replicas
    cdef object _world, _core
    cdef Py_ssize_t _reported_links

    cpdef written(self)
