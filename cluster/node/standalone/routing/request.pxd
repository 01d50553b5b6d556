cimport cython


@cython.final
cdef class Options:
    cdef public object node_id, slots, queued, scripts, before_resend, gives_up


@cython.final
cdef class Request:
    cdef public list argv, parts, reply
    cdef public Options options
    cdef public object procedure
    cdef public str node_id
    cdef public bytes queue_error, obstacle
    cdef public int slot
    cdef public bint writes, is_silent, ends_connection, is_asking, is_sent, is_done, was_refused
    cdef public long long size_bytes, reply_bytes, queue_replies, retries, waiting_since_ms, retried_ms

    cpdef bint blocks(self) except -1


@cython.locals(request=Request)
cpdef Request compound(object procedure, list argv)
@cython.locals(first=bytes)
cpdef bint is_error(list reply) except -1
cpdef list first_error(list replies)
cpdef list to_array(list elements)
