cimport cython

from starling.cluster.node.os.append cimport OsAppendFile
from starling.cluster.node.persistence.aof_positions cimport PositionAnnotations
from starling.cluster.node.persistence.saved_writes cimport SavedWrites
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.cluster.server.event_loop cimport LoopStatistics
from starling.cluster.server.server cimport Server
from starling.protocol.aof_primitives cimport clear
from starling.protocol.resp.primitives cimport new_buffer

cdef Py_ssize_t _REUSED_BYTES_MAX, _LATENCY_NS_MIN


@cython.final
cdef class AofWriter:
    cdef readonly PositionAnnotations annotations
    cdef Server _server
    cdef AofBuffer _aof_buffer
    cdef LoopStatistics _loop
    cdef object _options, _faults, _next, _postponed_since_ms, _world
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

    @cython.locals(aof_buffer=AofBuffer, began_ns=cython.longlong, spent_ns=cython.longlong, size=Py_ssize_t,
                   syncs=cython.bint)
    cpdef flush(self, bint force=*)
    cpdef long long synced_position_offset(self) noexcept
    @cython.locals(policy=str)
    cpdef bint always_syncs(self) except -1
    cdef inline int _sync_if_always(self) except -1
    cdef bint _skips_fsync(self) except -1
    cdef list _files_to_sync(self)
    @cython.locals(began_ns=cython.longlong, spent_ns=cython.longlong)
    cdef bint _sync_now(self, Py_ssize_t batch_bytes) except -1
    cdef _mark_synced(self, long long size_bytes, long long offset)
    cdef _record_slow_write(self, long long spent_ns)
    cdef _clear_write_error(self)
    cdef bint _is_busy(self) except -1
