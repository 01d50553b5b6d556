cimport cython

from starling.cluster.engine.propagate cimport Propagation
from starling.cluster.server.context cimport Server
from starling.cluster.store.eviction cimport Evictor
from starling.cluster.store.footprint cimport estimated_bytes
from starling.cluster.store.keyspace cimport Keyspace

cdef Py_ssize_t WRITTEN_BYTES_PER_KEY, WRITTEN_KEYS_MAX


@cython.final
cdef class Room:
    cdef Server _server
    cdef Propagation _propagation
    cdef Evictor _evictor
    cdef public bint has_more

    @cython.locals(server=Server, over=Py_ssize_t, left=Py_ssize_t, written_bytes=Py_ssize_t)
    cpdef bint make(self) except -1
    @cython.locals(server=Server)
    cdef Py_ssize_t _evict(self, Keyspace database, bytes key) except? -1
