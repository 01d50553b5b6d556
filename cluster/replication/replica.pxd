cimport cython

from starling.cluster.replication.primary_side cimport PrimarySide
from starling.cluster.replication.replica_side cimport LinkStatus
from starling.cluster.replication.replication cimport Replication
from starling.protocol.psync cimport CommandStream
from starling.protocol.resp.large_bulks cimport join_small
from starling.protocol.resp.primitives cimport decimal, encode_command
from starling.protocol.reused_lists cimport drop_all

cdef str _PAYLOAD, _LOADING, _STREAM
cdef object _ACK_DUE
cdef long long STALL_MS

cdef bytes _lower_if_special(bytes name)


@cython.final
cdef class Write:
    cdef readonly bytes data


@cython.final
cdef class AckDue:
    pass


@cython.final
cdef class Apply:
    cdef public list commands, encoded
    cdef public long long offset
    cdef public bytes marker
    cdef public Py_ssize_t marker_index


@cython.final
cdef class PrimaryLink:
    cdef Replication _replication
    cdef PrimarySide _primary_side
    cdef CommandStream _stream
    cdef Apply _batch, _spare
    cdef list _raw, _effects
    cdef Py_ssize_t _batch_bytes, _raw_bytes
    cdef tuple _transaction
    cdef str _phase
    cdef LinkStatus _link
    cdef long long _acked_ms, _awake_ms, _stalled_at_ms, _drained_ms
    cdef bint _ack_requested
    cdef dict __dict__

    cpdef list take_effects(self)
    cpdef bint has_effects(self) except -1
    cpdef recycle(self, Apply batch)
    cpdef received(self, long long now_ms, object data)
    cdef _update_data_age(self, long long now_ms)
    cdef _detect_stall(self, long long now_ms)
    cpdef acknowledge(self, long long now_ms)
    cdef _consume(self, object data)
    cdef _on_stream(self, object data)
    @cython.locals(name=bytes)
    cdef _on_command(self, list argv, bytes raw)
    cdef _add(self, list argv, bytes raw)
    cdef _in_transaction(self, bytes name, list argv, bytes raw)
    @cython.locals(replication=Replication)
    cdef _flush(self)
    @cython.locals(synced=cython.longlong, is_reported=cython.bint)
    cdef _acknowledge(self, long long now_ms)
