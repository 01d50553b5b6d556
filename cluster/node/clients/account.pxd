cimport cython

from starling.cluster.node.clients.replies cimport ReplyQueue
from starling.cluster.node.clients.requests cimport RequestQueue
from starling.cluster.node.clients.router cimport RequestRouter
from starling.cluster.node.runtime.link_output cimport LinkOutput, output_of
from starling.cluster.session.session cimport Session
from starling.protocol.resp.large_bulks cimport is_large

cdef Py_ssize_t _IDLE_BYTES, _LISTED_BYTES_MIN


@cython.final
cdef class MemoryAccount:
    cdef Session session
    cdef RequestQueue _requests
    cdef ReplyQueue _replies
    cdef RequestRouter _router
    cdef LinkOutput _output
    cdef object _buffers, _link, _shared
    cdef Py_ssize_t written_bytes, delayed_bytes
    cdef readonly Py_ssize_t counted_bytes

    cdef bint is_idle(self) except -1
    cdef Py_ssize_t input_bytes(self) except -1
    cdef Py_ssize_t unsent_bytes(self) except -1
    cdef Py_ssize_t routed_reply_bytes(self) except -1
    @cython.locals(size=Py_ssize_t, batch_bytes=Py_ssize_t, is_untried=cython.bint)
    cdef Py_ssize_t waiting_reply_bytes(self) except -1
    @cython.locals(size=Py_ssize_t)
    cdef bint check_input(self, long long limit_bytes) except -1
    cdef exempt(self)
    cdef close(self)
