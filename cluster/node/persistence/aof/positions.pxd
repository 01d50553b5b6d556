cimport cython

from starling.cluster.replication.divergence cimport Divergence
from starling.cluster.replication.formats cimport Formats
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.protocol.aof_delta cimport DeltaEncoder
from starling.protocol.aof_primitives cimport (
    add_instruction, add_number, add_short_trailer, add_trailer, clear, crc_from, has_at
)
from starling.protocol.reused_lists cimport drop_all

cdef bytes _SELECT
cdef long long _CHECKPOINT_BYTES, _DELTA_BYTES_MAX, _INLINE_DELTA_BYTES_MAX


@cython.final
cdef class PositionAnnotations:
    cdef public long long crc
    cdef public bint is_frozen
    cdef AofBuffer _aof_buffer
    cdef Replication _replication
    cdef DeltaEncoder _delta
    cdef Divergence _divergence
    cdef Formats _formats
    cdef bytearray _fields
    cdef readonly str position_id
    cdef str _checkpoint_id
    cdef object _backlog, _ancestors, _link, _stored_count
    cdef long long _summed_at, _batch_at, _checkpoint_at, _file_at, _stream_offset, _checked_at
    cdef readonly long long position_offset, id_changes
    cdef long long _data_generation, _repaired_flaws, _flaws_at_fork
    cdef long long _database
    cdef bint _had_field_expiry, _is_in_run, _is_primary

    cdef long long _flaws(self) noexcept
    @cython.locals(replication=Replication, aof_buffer=AofBuffer, appended_bytes=cython.longlong, is_first=cython.bint)
    cpdef append(self)
    @cython.locals(replication=Replication)
    cdef inline bint _has_position(self) except -1
    @cython.locals(is_whole=cython.bint)
    cdef inline bint _is_exact(self) except -1
    @cython.locals(replication=Replication, offset=cython.longlong)
    cdef _append_position(self)
    cdef inline int _describe_stream(self) except -1
    cpdef int end_batch(self) except -1
    cpdef take_stream(self)
    @cython.locals(is_plain=cython.bint)
    cdef inline bint _has_same_ids(self) except -1
    cdef inline bint _begins_with(self, bytes prefix) noexcept
    cdef inline bint _is_in_same_stream(self) except -1
    cdef inline bint _is_usual_batch(self) except -1
    @cython.locals(pending=bytearray, delta=bytearray)
    cdef inline int _append_short_trailer(self) except -1
    @cython.locals(
        aof_buffer=AofBuffer,
        pending=bytearray,
        start=cython.longlong,
        is_stamped=cython.bint,
        may_select=cython.bint,
    )
    cdef int _append_checksum(self) except -1
    cdef inline int _begin_batch(self) except -1
    @cython.locals(
        replication=Replication,
        aof_buffer=AofBuffer,
        pending=bytearray,
        offset=cython.longlong,
        at=cython.longlong,
        start=cython.longlong,
        may_select=cython.bint,
        delta=bytearray,
        has_gap=cython.bint,
        is_checkpoint=cython.bint,
    )
    cdef _append_trailer(self)
    cdef inline bint _is_checkpoint_due(self, long long at) except -1
    @cython.locals(pending=bytearray, start=cython.longlong)
    cdef _sum(self)
