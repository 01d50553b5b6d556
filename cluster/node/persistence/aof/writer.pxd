cimport cython

from starling.cluster.node.os.append cimport OsAppendFile
from starling.cluster.node.persistence.aof.ack_log cimport AckLog
from starling.cluster.node.persistence.aof.positions cimport PositionAnnotations
from starling.cluster.node.persistence.aof.store cimport AofStore, Extent
from starling.cluster.node.persistence.aof.saved_writes cimport SavedWrites
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.cluster.server.event_loop cimport LoopStatistics
from starling.cluster.server.server cimport Server
from starling.cluster.server.stored_writes cimport StoredWrites
from starling.cluster.store.clock cimport Clock
from starling.protocol.aof_primitives cimport clear
from starling.protocol.resp.primitives cimport new_buffer

cdef Py_ssize_t _REUSED_BYTES_MAX, _LATENCY_NS_MIN


@cython.final
cdef class AofWriter:
    cdef readonly PositionAnnotations annotations
    cdef readonly AofStore store
    cdef readonly AckLog ack_log
    cdef public bint has_news
    cdef readonly long long durable_bytes, durable_offset
    cdef bint _covers_older, _is_sync_wanted, _is_blocking
    cdef StoredWrites _stored
    cdef Server _server
    cdef AofBuffer _aof_buffer
    cdef LoopStatistics _loop
    cdef object _options, _faults, _next, _postponed_since_ms, _world, _host
    cdef OsAppendFile _file  # The simulator's files extend this class.
    cdef dict _settings
    cdef tuple _rewound
    cdef list _syncing
    cdef str _write_error
    cdef public str state
    cdef long long _unsynced_bytes, _written_bytes, _written_offset, _synced_ms
    cdef public long long size_bytes
    cdef readonly SavedWrites saved_writes
    cdef dict __dict__

    cpdef flush(self, bint force=*)
    @cython.locals(aof_buffer=AofBuffer, began_ns=cython.longlong, spent_ns=cython.longlong, syncs=cython.bint,
                   attachments=list)
    cdef _write(self, bint force)
    @cython.locals(aof_buffer=AofBuffer)
    cdef list _end_batch(self, bint may_attach)
    @cython.locals(aof_buffer=AofBuffer, size=Py_ssize_t)
    cdef _written_unsynced(self)
    cdef _written(self, long long end_bytes, long long offset, long long size_bytes)
    cpdef _store_ended(self, object error, bint is_written)
    @cython.locals(done=Extent, clock=Clock, spent_ns=cython.longlong)
    cdef _batch_stored(self)
    @cython.locals(has_news=cython.bint)
    cpdef bint take_news(self) except -1
    cpdef bint is_full(self) except -1
    @cython.locals(done=Extent, is_current=cython.bint)
    cpdef long long synced_position_offset(self) except *
    @cython.locals(policy=str)
    cpdef bint always_syncs(self) except -1
    cdef bint _skips_fsync(self) except -1
    cdef list _files_to_sync(self)
    cdef _mark_synced(self, long long size_bytes, long long offset)
    cdef _record_slow_write(self, long long spent_ns)
    cdef _clear_write_error(self)
    cdef bint _is_busy(self) except -1
