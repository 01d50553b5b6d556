cimport cython

from starling.cluster.commands.arguments cimport integer
from starling.cluster.server.context cimport Context


@cython.final
cdef class ReadRequest:
    cdef public long long count, entries_max, bytes_max
    cdef public object deadline_ms, group, claimed_idle_ms
    cdef public bytes consumer
    cdef public bint no_ack
    cdef public tuple keys, ids


@cython.final
cdef class ReplyBudget:
    cdef int _protocol
    cdef public bint is_limited
    cdef bint _has_entries
    cdef long long _entries_left, _bytes_left

    cpdef bint is_full(self)
    cpdef list fill(self, bytes key, object entries)


@cython.locals(request=ReadRequest, pos=cython.Py_ssize_t, end=cython.Py_ssize_t, size=cython.Py_ssize_t,
               arg=bytes)
cpdef ReadRequest read_request(Context ctx, tuple args, bint grouped)
cdef _option(Context ctx, ReadRequest request, bytes arg, tuple values)
