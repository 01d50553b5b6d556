cimport cython

from starling.cluster.node.clients.connections cimport ClientConnection
from starling.cluster.node.clients.stalls cimport StallCheck
from starling.cluster.node.runtime.link_output cimport LinkOutput, output_of
from starling.cluster.node.standalone.tunnel cimport Stream

cdef Py_ssize_t _UNSENT_BYTES_MAX


@cython.final
cdef class StandaloneClient:
    cdef public object owner, link, since_ms
    cdef public bint by_tls, has_ended, is_closed
    cdef object _held, _offered, _input_ms, _open_ms
    cdef ClientConnection _local
    cdef Stream _stream
    cdef StallCheck _stall_check

    cpdef serve_here(self, ClientConnection connection)
    cdef _release(self)
    cdef _leave(self)
    @cython.locals(stream=Stream)
    cpdef received(self, bytes data)


@cython.final
cdef class _Replies:
    cdef object _client, _stream, _recheck_ms
    cdef LinkOutput _output
    cdef StallCheck _stall_check
    cdef Py_ssize_t _unchecked_bytes

    cpdef received(self, bytes data)
