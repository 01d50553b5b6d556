cimport cython

from starling.cluster.node.clients.stalls cimport StallCheck
from starling.cluster.node.runtime.link_output cimport LinkOutput, output_of
from starling.cluster.node.standalone.frames cimport decode_header, encode_frame
from starling.protocol.reused_lists cimport drop_all

cdef int DATA, CREDIT
cdef Py_ssize_t FRAME_BYTES_MAX, _CREDIT_STEP_BYTES, _HEADER_BYTES

cdef class Stream(LinkOutput)


@cython.final
cdef class Tunnel:
    cdef public object world, link
    cdef public Tunnel entry_end
    cdef public dict streams
    cdef public bint is_closed, is_backed_up
    cdef public int silent_ticks
    cdef LinkOutput _link_output
    cdef object _accept, _last_id
    cdef bint _is_relay
    cdef bytes _partial
    cdef Py_ssize_t _unchecked_bytes
    cdef dict _stalled
    cdef list _frames, _senders

    @cython.locals(size=Py_ssize_t)
    cdef send(self, Stream stream, object data)
    cdef _write(self, bytes frame)
    @cython.locals(frames=list)
    cpdef _flush(self)
    @cython.locals(check=StallCheck, stream=Stream)
    cdef bint _may_have_timeouts(self) except -1
    @cython.locals(frames=list, dropped=set, stream=Stream)
    cdef _drop_timed_out(self)
    @cython.locals(
        at=Py_ssize_t, size=Py_ssize_t, start=Py_ssize_t, end=Py_ssize_t, length=Py_ssize_t, kind=cython.int,
        stream=Stream, stream_id=cython.uint,
    )
    cpdef received(self, bytes data)


cdef class Stream(LinkOutput):
    cdef public object id, peer_address, local_address, client, on_drained, on_login, on_pause
    cdef StallCheck stall_check
    cdef readonly bint has_dropped_output
    cdef Tunnel _tunnel
    cdef object _endpoint, _on_input, _output
    cdef bint _is_connected, _is_paused, _is_end_due, _has_peer_ended, _is_silent
    cdef long long _credit_bytes, _delivered_bytes, _unsent_bytes
    cdef bytearray _input
    cdef int _ending

    @cython.locals(size=Py_ssize_t, fits=cython.bint)
    cpdef write(self, object data)
    cpdef Py_ssize_t unsent_bytes(self) except -1
    @cython.locals(twin=Stream)
    cpdef bint is_closing(self) except -1
    cpdef socket_state(self)
    cdef arrived(self, bytes data)
    cdef _deliver(self, bytes data)
