cimport cython

from starling.cluster.engine.propagate cimport Propagation
from starling.cluster.server.server cimport Server
from starling.cluster.store.eviction cimport Evictor
from starling.cluster.store.footprint cimport estimated_bytes
from starling.cluster.store.keyspace cimport Keyspace

cdef Py_ssize_t WRITTEN_BYTES_PER_KEY, WRITTEN_KEYS_MAX, SAMPLED_MEMBERS, SIGNAL_KEYS


@cython.final
cdef class Eviction:
    cdef Server _server
    cdef Propagation _propagation
    cdef Evictor _evictor
    cdef Py_ssize_t _headroom_bytes, _over_after_expiry
    cdef long long _headroom_until_ns, _evicting_until_ns, _full_at_dirty, _expired_until_ms
    cdef object _headroom_maxmemory
    cdef bint _had_room, _must_recount
    cdef public bint has_more

    cpdef bint run(self) except -1
    @cython.locals(server=Server)
    cdef bint _run(self, bint between_requests) except -1
    @cython.locals(server=Server)
    cdef Py_ssize_t _free_timed(self, Py_ssize_t over, Py_ssize_t written_bytes) except? -1
    @cython.locals(server=Server, database=Keyspace, limit=Py_ssize_t, wanted=Py_ssize_t, freed=Py_ssize_t,
                   size=Py_ssize_t, count=Py_ssize_t, began_ns=cython.longlong, spent_ns=cython.longlong)
    cdef Py_ssize_t _free(self, Py_ssize_t over, Py_ssize_t written_bytes, bint is_timed) except? -1
