cimport cython

from starling.cluster.store.frequency cimport frequency
from starling.cluster.store.key_entry cimport KeyEntry, access_of, expiry_of
from starling.cluster.store.keyspace cimport Keyspace


@cython.final
cdef class Evictor:
    cdef object _databases, _options, _random
    cdef str _policy, _order
    cdef bint _volatile_only
    cdef list _pool
    cdef public object spared_slots
    cdef Py_ssize_t _next_database, _choices_left
    cdef long long _now_ms

    cpdef begin(self, long long now_ms)
    @cython.locals(database=Keyspace, entry=KeyEntry, score=cython.double)
    cpdef tuple choose(self)
    @cython.locals(database=Keyspace)
    cdef tuple _random_victim(self)
    @cython.locals(database=Keyspace, entry=KeyEntry, score=cython.double, lowest=cython.double,
                   pool=list, samples=Py_ssize_t, before_ms=cython.longlong)
    cdef bint _add_candidates(self) except -1
    cdef double _score(self, KeyEntry entry)
    cdef list _sample(self, Keyspace database, Py_ssize_t count, long long before_ms)
