cimport cython

from starling.cluster.node.os.transmit cimport ready_in, receive, send
from starling.cluster.server.event_loop cimport LoopStatistics
from starling.cluster.store.clock cimport Clock

cdef int _READING, _WRITING, _BATCHES_MAX
cdef Py_ssize_t _MERGE_BYTES_MAX, _SENT_BYTES_MAX, _LARGE_SENT_BYTES_MAX, _CYCLE_BYTES_MAX


@cython.final
cdef class Poller:
    cdef public object loop, poll_set, before, after
    cdef public dict links
    cdef public bint is_in_batch
    cdef public LoopStatistics statistics
    cdef Clock _clock
    cdef bint _is_in_cycle
    cdef list after_batch, _writing, _unserved
    cdef Py_ssize_t cycle_bytes

    cpdef will_write(self, SocketLink link)
    @cython.locals(link=SocketLink)
    cpdef poll(self, tuple endpoint_types)
    @cython.locals(began_ns=cython.longlong)
    cpdef _run_cycle(self)
    @cython.locals(ready=list)
    cpdef _run_batches(self)
    @cython.locals(callbacks=list)
    cdef _run_after_batch(self)
    @cython.locals(link=SocketLink, index=Py_ssize_t, events=cython.int)
    cdef _serve(self, list ready)
    @cython.locals(link=SocketLink, writing=list)
    cpdef _flush(self)


cdef class SocketLink:
    cdef readonly object peer_address, local_address
    cdef Poller _poller
    cdef object _sock, _endpoint, _on_input
    cdef int _descriptor, _reads_max, _watched
    cdef list _queue
    cdef Py_ssize_t _queued_bytes, _taken_bytes
    cdef bint _is_full, _is_ending, _will_retry

    cpdef pause_reading(self)
    @cython.locals(reads=cython.int)
    cdef serve(self, int events)
    @cython.locals(queue=list, left=Py_ssize_t, sent=Py_ssize_t)
    cdef flush(self)
    cdef _received(self, bytes data)
    cdef Py_ssize_t _send(self, object data, Py_ssize_t start) except -1
    cdef _finish(self)
    cpdef _end(self, reason)
    cdef _peer_closed(self)
    cdef _enqueue(self, object data)
    @cython.locals(count=Py_ssize_t, size=Py_ssize_t)
    cdef _join_first(self)
    cdef _watch(self, int events)
