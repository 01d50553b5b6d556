cimport cython

from starling.cluster.durability.aof_queue cimport AofQueue, Mark
from starling.cluster.durability.aof_states cimport delays_replies, policy_of
from starling.cluster.node.os.append cimport OsAppendFile
from starling.cluster.node.persistence.aof.ack_log cimport AckLog
from starling.cluster.node.persistence.aof.positions cimport PositionAnnotations
from starling.cluster.node.persistence.aof.saved_writes cimport SavedWrites
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.cluster.server.event_loop cimport LoopStatistics
from starling.cluster.server.server cimport Server

cdef Py_ssize_t _LATENCY_NS_MIN
cdef object IDLE, WRITE, SYNC, CUT, ABANDON, ALWAYS, PAUSED, RECORD, CLOSE_FILES, PUBLISH_ERROR, CONFIRM


@cython.final
cdef class AofWriter:
    cdef readonly AofQueue queue
    cdef readonly PositionAnnotations annotations
    cdef readonly AckLog ack_log
    cdef readonly SavedWrites saved_writes
    cdef readonly object next_file
    cdef public long long size_bytes
    cdef Server _server
    cdef Replication _replication
    cdef AofBuffer _aof_buffer
    cdef LoopStatistics _loop
    cdef readonly OsAppendFile file  # The simulator's files extend this class.
    cdef Mark _unstarted
    cdef object _faults, _world, _host, _bound_job_ended
    cdef dict _settings
    cdef bint _is_blocking
    cdef long long _began_ns
    cdef dict __dict__

    cpdef object policy(self)
    cpdef flush(self, bint force=*)
    @cython.locals(queue=AofQueue)
    cdef _run_jobs(self, bint force)
    @cython.locals(aof_buffer=AofBuffer, queue=AofQueue, annotations=PositionAnnotations, mark=Mark,
                   began_ns=cython.longlong, spent_ns=cython.longlong)
    cdef _submit(self, object job, object policy)
    @cython.locals(aof_buffer=AofBuffer, file=OsAppendFile, effects=tuple)
    cdef _write(self, Mark mark, object policy)
    cdef _written(self, long long size_bytes)
    @cython.locals(file=OsAppendFile, batch=bytearray, attachments=list)
    cpdef _start_if_current(self, Mark target)
    @cython.locals(queue=AofQueue, target=Mark, batch=bytearray, spent_ns=cython.longlong)
    cpdef _job_ended(self, object error, bint is_written)
    cpdef _carry_out(self, tuple effects, Mark mark=*, bint is_at_top=*)
    @cython.locals(aof_buffer=AofBuffer, stored=Mark, is_current=cython.bint)
    cpdef long long synced_position_offset(self) except *
