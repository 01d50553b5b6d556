cimport cython

from starling.protocol.stream_id cimport Id


@cython.final
cdef class PendingEntry:
    cdef public Consumer consumer
    cdef public long long delivered_ms
    cdef public object deliveries


@cython.final
cdef class PendingList:
    cdef public dict _by_id
    cdef public object _order

    cpdef PendingEntry get(self, object id_)
    cpdef put(self, object id_, PendingEntry pending)
    cpdef PendingEntry pop(self, object id_)


@cython.final
cdef class Consumer:
    cdef public bytes name
    cdef public long long seen_ms
    cdef public PendingList pending


@cython.final
cdef class Group:
    cdef public Id last_id
    cdef public object entries_read
    cdef public PendingList pending
    cdef public dict consumers
    cdef public Consumer unowned
    cdef public object _by_age

    cpdef Consumer add_consumer(self, bytes name, long long now_ms)
    @cython.locals(pending=PendingEntry)
    cpdef PendingEntry deliver(self, object id_, Consumer consumer, long long now_ms)
    cpdef assign(self, object id_, PendingEntry pending, Consumer consumer, long long delivered_ms)
    @cython.locals(pending=PendingEntry)
    cpdef bint acknowledge(self, object id_) except -1
