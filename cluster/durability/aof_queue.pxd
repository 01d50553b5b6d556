cimport cython

from starling.cluster.durability.aof_states cimport delays_replies
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.protocol.aof_primitives cimport clear
from starling.protocol.resp.primitives cimport new_buffer

cdef Py_ssize_t _REUSED_BYTES_MAX
cdef object _IDLE, _WRITE, _STORE, _SYNC, _CUT, _RECORD, _RELEASE, _WRITTEN
cdef object ALWAYS, EVERYSEC, PAUSED, FAILING
cdef dict TRANSITIONS


@cython.final
cdef class Mark:
    cdef public long long end_bytes, offset, position_offset, id_changes


@cython.final
cdef class AofQueue:
    cdef readonly object state, job
    cdef readonly str last_failure
    cdef readonly Mark target, written, stored
    cdef readonly bytearray batch
    cdef readonly bint has_base, lacks_acknowledged
    cdef public bint is_sync_wanted, is_cut_wanted
    cdef public long long limit_bytes
    cdef AofBuffer _aof_buffer
    cdef bint _is_backing_off
    cdef long long _retry_ms, _failed_bytes, _synced_ms
    cdef object _postponed_ms

    @cython.locals(aof_buffer=AofBuffer, is_idle=cython.bint, is_unsynced=cython.bint, has_writes=cython.bint)
    cpdef object next_job(self, object policy, bint has_file, bint force)
    @cython.locals(aof_buffer=AofBuffer)
    cpdef begin(self, object job, Mark target, bint takes_buffer)
    @cython.locals(is_waiting=cython.bint)
    cpdef bint is_full(self) except -1
    @cython.locals(aof_buffer=AofBuffer)
    cpdef bint is_at_limit(self) except -1
    @cython.locals(aof_buffer=AofBuffer)
    cpdef tuple wrote(self, Mark mark, object policy)
    @cython.locals(mark=Mark)
    cpdef tuple succeeded(self)
    @cython.locals(aof_buffer=AofBuffer, has_changed=cython.bint, effects=tuple)
    cpdef tuple synced(self, object event, Mark mark)
    cdef _end_job(self)
    @cython.locals(aof_buffer=AofBuffer)
    cdef bint _enter(self, object event, str reason) except -1
