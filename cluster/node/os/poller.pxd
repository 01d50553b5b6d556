cimport cython

from starling.cluster.node.os.transmit cimport Readiness, close_socket, local_address, receive, send
from starling.cluster.node.runtime.link_output cimport LinkOutput
from starling.cluster.server.event_loop cimport LoopStatistics
from starling.cluster.store.clock cimport Clock
from starling.protocol.reused_lists cimport drop_all, drop_first

cdef int _READING, _WRITING, _BATCHES_MAX, _GATHER_NS
cdef Py_ssize_t _MERGE_BYTES_MAX, _SENT_BYTES_MAX, _LARGE_SENT_BYTES_MAX, _CYCLE_BYTES_MAX


@cython.final
cdef class Poller:
    cdef public object loop, poll_set, before, after
    cdef public list links
    cdef public bint is_in_batch
    cdef public LoopStatistics statistics
    cdef Clock _clock
    cdef Readiness _readiness
    cdef long long _returns_ns
    cdef int _first_descriptor, _next_event, _event_count
    cdef list after_batch, _spare_callbacks, _writing, _spare_links, _served, _readable
    cdef dict _readers
    cdef Py_ssize_t cycle_bytes

    @cython.locals(link=SocketLink)
    cpdef adopt(self, object accept, object descriptor, object peer_name)
    cdef inline will_write(self, SocketLink link)
    @cython.locals(link=SocketLink)
    cpdef poll(self, tuple endpoint_types)
    @cython.locals(now_ns=cython.longlong, began_ns=cython.longlong, late_batches=cython.int)
    cpdef run(self, long long wait_ns)
    @cython.locals(due_ns=cython.longlong)
    cpdef return_within(self, long long wait_ns)
    cdef inline _wait(self, int timeout_ms)
    @cython.locals(descriptor=cython.int)
    cdef inline SocketLink _link_of(self, int event)
    @cython.locals(event=cython.int)
    cdef inline bint _has_ready_link(self) except -1
    @cython.locals(descriptors=list)
    cdef _run_readers(self)
    cdef _run_batch(self)
    @cython.locals(first=SocketLink, previous=cython.int, before_bytes=Py_ssize_t, ends_ns=cython.longlong)
    cdef _gather(self)
    @cython.locals(callbacks=list, spare=list)
    cdef _run_after_batch(self)
    @cython.locals(link=SocketLink, event=cython.int)
    cdef _serve(self)
    cdef inline _flush(self)
    @cython.locals(link=SocketLink, writing=list, spare=list)
    cdef _flush_links(self)


cdef class SocketLink(LinkOutput):
    cdef readonly object peer_address, local_address
    cdef Poller _poller
    cdef object _endpoint, _on_input
    cdef int _descriptor, _reads_max, _watched
    cdef list _queue
    cdef Py_ssize_t _queued_bytes, _taken_bytes
    cdef bint _is_full, _is_ending, _has_peer_closed, _will_retry

    cpdef begin(self)
    cpdef close(self)
    @cython.locals(size=Py_ssize_t)
    cpdef write(self, object data)
    cdef Py_ssize_t put(self, object data, Py_ssize_t size) except -1
    cpdef Py_ssize_t unsent_bytes(self) except -1
    cpdef pause_reading(self)
    @cython.locals(reads=cython.int, data=bytes)
    @cython.final
    cdef inline serve(self, int events)
    @cython.final
    cdef inline flush(self)
    @cython.locals(left=Py_ssize_t, size=Py_ssize_t, sent=Py_ssize_t)
    @cython.final
    cdef inline _send_queue(self)
    cdef _after_send(self, object error)
    cdef _received(self, bytes data)
    cdef Py_ssize_t _send(self, object data, Py_ssize_t start) except -1
    cdef _finish(self)
    cpdef _end(self, reason)
    cdef _peer_closed(self)
    cdef _cannot_receive(self, reason)
    @cython.final
    cdef inline _enqueue(self, object data, Py_ssize_t size)
    @cython.locals(count=Py_ssize_t, size=Py_ssize_t)
    cdef _join_first(self)
    cdef _watch(self, int events)
