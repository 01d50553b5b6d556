cimport cython

from starling.cluster.node.clients.account cimport MemoryAccount
from starling.cluster.session.session cimport Session

cdef object _NORMAL, _PUBSUB


@cython.final
cdef class ClientMemory:
    cdef readonly long long limit_bytes, total_bytes
    cdef object _host, _log_throttled
    cdef dict _tracked
    cdef set _with_replies

    @cython.locals(account=MemoryAccount)
    cdef track(self, object connection)
    cdef bint update_usage(self, MemoryAccount account) except -1
    @cython.locals(size=Py_ssize_t)
    cdef _count(self, MemoryAccount account)
    cdef forget(self, MemoryAccount account)
    @cython.locals(account=MemoryAccount)
    cdef _evict(self)


cdef bint _is_counted(Session session) noexcept
