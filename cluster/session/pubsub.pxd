cimport cython

from starling.cluster.session.session cimport Session


@cython.final
cdef class PubSub:
    cdef public object awaits_reply, on_change, count_remote
    cdef public list deferred
    cdef dict _channels, _shard_channels, _patterns

    cpdef forget(self, Session session)
    cpdef bint has_subscribers(self) except -1
    @cython.locals(sent=Py_ssize_t)
    cpdef Py_ssize_t publish(self, object channel, object message) except -1
    cpdef Py_ssize_t publish_to_shard(self, object channel, object message) except -1
    @cython.locals(receivers=list)
    cdef Py_ssize_t _deliver_all(self, dict sessions, list parts) except -1
    cpdef deliver(self, Session session, object message)
