cimport cython

from starling.cluster.node.standalone.routing.node_stream cimport NodeStream, Replies
from starling.cluster.node.standalone.routing.request cimport Request


@cython.final
cdef class Caller:
    cdef object _tunnels, _session, _link, _budget, _next_budget, _done, _timer, _used_ms
    cdef Replies _replies
    cdef dict _streams
    cdef list _fields, _open

    cdef _stream_to(self, node_id)
    cdef _send(self, NodeStream stream, call)
    @cython.locals(request=Request)
    cpdef _end(self, obstacle=*)
