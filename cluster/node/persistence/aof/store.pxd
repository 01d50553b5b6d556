cimport cython

from starling.cluster.node.os.append cimport OsAppendFile
from starling.cluster.node.persistence.aof.positions cimport PositionAnnotations
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.cluster.store.clock cimport Clock
from starling.protocol.resp.primitives cimport new_buffer


@cython.final
cdef class Extent:
    cdef public long long size_bytes, end_bytes, offset, position_offset, position_ids


@cython.final
cdef class AofStore:
    cdef public object is_allowed, when_allowed
    cdef readonly Extent done
    cdef readonly bint is_busy
    cdef readonly long long began_ns
    cdef AofBuffer _aof_buffer
    cdef Replication _replication
    cdef Clock _clock
    cdef PositionAnnotations _annotations
    cdef object _ended, _bound_end
    cdef Extent _taken
    cdef bint _has_started
    cdef bytearray _data
    cdef list _attachments
    cdef OsAppendFile _file, _other  # The simulator's files extend this class.

    @cython.locals(aof_buffer=AofBuffer, taken=Extent)
    cpdef take(self, OsAppendFile file, OsAppendFile other, list attachments)
    cdef _start(self)
    @cython.locals(data=bytearray, aof_buffer=AofBuffer)
    cpdef _end(self, object error, bint is_written)
    cpdef abandon(self)
