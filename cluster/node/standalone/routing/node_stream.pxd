cimport cython

from starling.cluster.node.standalone.routing.request cimport Options, Request, is_error
from starling.cluster.node.standalone.tunnel cimport Stream
from starling.protocol.resp.large_bulks cimport References
from starling.protocol.resp.primitives cimport new_buffer
from starling.protocol.resp.reply_scanner cimport ReplyScanner
from starling.protocol.resp.writer cimport encode


@cython.final
cdef class Replies:
    cdef public object on_change
    cdef public long long size_bytes
    cdef public bint has_returned, is_truncated
    cdef public dict paused
    cdef public list invalidated
    cdef public Request begun

    cdef add(self, Request request, bytes piece)
    cdef discard(self, Request request)


@cython.final
cdef class NodeStream:
    cdef public Stream link
    cdef public str node_id
    cdef public bint is_closed, needs_resume
    cdef public tuple confirmed
    cdef public dict scripts
    cdef bytearray out
    cdef bint _is_accepted, _is_cancelled, _is_in_reply
    cdef bytes _token
    cdef Replies _replies
    cdef list _sent, _push
    cdef Py_ssize_t _answered, _abandoned
    cdef ReplyScanner _scanner
    cdef References _references

    cdef add(self, Request request)
    cdef _add_options(self, Request request, Options options)
    cpdef add_command(self, list argv)
    cpdef flush(self)
    @cython.locals(at=Py_ssize_t, size=Py_ssize_t, end=Py_ssize_t, request=Request)
    cpdef received(self, bytes data)
    @cython.locals(error=bytes)
    cdef _end_reply(self, Request request)
