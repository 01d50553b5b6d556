cimport cython

from starling.cluster.store.clock cimport Clock

cdef Py_ssize_t ESTIMATED_SHARE


@cython.final
cdef class MemoryAccounting:
    cdef object _host, _databases, _waiting_bytes, _lua_bytes, _buffer_bytes, _start, _counted
    cdef Py_ssize_t _excluded_bytes, _estimated_bytes, _estimated_bytes_max, _counted_bytes
    cdef Clock _clock
    cdef long long _recounts_paid_ns, _charged_ns_max
    cdef readonly long long cached_until_ns
    cdef public Py_ssize_t peak_bytes, written_bytes

    @cython.locals(used=Py_ssize_t)
    cpdef Py_ssize_t used_bytes(self) except -1
    cpdef Py_ssize_t limited_bytes(self) except? -1
    @cython.locals(size=Py_ssize_t)
    cpdef wrote(self, argv)
    cpdef allocated(self, Py_ssize_t size)
    cpdef freed(self, Py_ssize_t count)
