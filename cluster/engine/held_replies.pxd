cimport cython

from starling.protocol.resp.large_bulks cimport References


@cython.final
cdef class AckRequirement:
    cdef readonly long long offset, request_ms, deadline_ms
    cdef readonly bint writes, redirects


@cython.final
cdef class HeldReplies:
    cdef list _queue
    cdef public long long size_bytes, referenced_bytes

    cpdef add(self, object data, AckRequirement requirement, References references)
    @cython.locals(requirement=AckRequirement, large=References, may_send=cython.bint, safe=cython.longlong,
                   count=Py_ssize_t, out=bytearray)
    cpdef bytearray take(self, long long acknowledged, long long confirmed, long long read_lease_ends_ms,
                         long long now_ms, References references)
