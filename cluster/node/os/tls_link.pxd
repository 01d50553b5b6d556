cimport cython

from starling.cluster.node.os.transmit cimport send
from starling.cluster.node.os.poller cimport SocketLink

cdef Py_ssize_t _ENCRYPTED_RECORD_BYTES, _PIECE_BYTES, _RECORD_BYTES


cdef class TlsLink(SocketLink):
    cdef public object on_settled
    cdef public bint has_timed_out, is_connected
    cdef object _incoming, _outgoing, _tls, _failure, _timer
    cdef object _read_plain, _write_plain, _write_incoming, _read_outgoing
    cdef bytes _encrypted
    cdef Py_ssize_t _encrypted_of_bytes

    cpdef begin(self)
    cdef _received(self, bytes data)
    @cython.locals(texts=list)
    cdef _decrypt(self, bytes data)
    cdef _read_records(self, object data, list texts)
    @cython.locals(is_whole=bint, at=Py_ssize_t, records=list, sent=Py_ssize_t)
    cdef Py_ssize_t _send(self, object data, Py_ssize_t start) except -1
    cdef _finish(self)
    cpdef _end(self, reason)
