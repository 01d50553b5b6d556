cimport cython

from starling.cluster.node.attachment cimport Attachment
from starling.protocol.aof_primitives cimport add_number


@cython.final
cdef class AckLog:
    cdef object _file, _named
    cdef long long _offset, _attached_offset
    cdef Attachment _attachment
    cdef dict __dict__

    cpdef advance(self, long long offset)
    cpdef attach(self, list attachments, str position_id, long long offset)
    cdef _collect(self)


@cython.locals(line=bytearray)
cdef bytearray _line(long long offset)
