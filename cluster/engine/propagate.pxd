cimport cython

from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.protocol.resp.large_bulks cimport has_large, is_large
from starling.protocol.resp.primitives cimport command_bytes, encode_command
from starling.protocol.reused_lists cimport drop_all

cdef int _AOF, _REPLICAS, _OBSERVER


@cython.final
cdef class QueuedWrite:
    cdef public list argv
    cdef public int database, targets


cdef class WriteList:
    cpdef bint is_kept(self) except -1
    cpdef int add(self, list argv) except -1


@cython.final
cdef class Propagation:
    cdef AofBuffer _aof_buffer
    cdef Replication _replication
    cdef object _out_of_memory
    cdef public object observer, renamer
    cdef public WriteList unsafe
    cdef public list pending
    cdef list _spare
    cdef QueuedWrite _spare_write
    cdef public int depth, targets

    @cython.locals(has_aof=cython.bint, has_replicas=cython.bint, observed=cython.int)
    cdef inline int _wanted(self, int targets, int allowed) except -1
    @cython.locals(targets=cython.int)
    cpdef add(self, int database, list argv)
    @cython.locals(write=QueuedWrite)
    cdef int _queue(self, int database, list argv, int targets) except -1
    cpdef bint add_call(self, int database, list argv, list rewritten, int targets) except -1
    cdef bint _add_sole(self, int database, list argv, int targets) except -1
    @cython.locals(pending=list, spare=list, write=QueuedWrite)
    cpdef int flush(self, bint together, bint to_replicas=*) except -1
    cdef inline int _drop(self, list writes) except -1
    @cython.locals(write=QueuedWrite)
    cdef _show(self, object observer, list pending)
    @cython.locals(write=QueuedWrite)
    cpdef flush_applied(self, list argv, bytes encoded)
    @cython.locals(allowed=cython.int, wrapped=cython.int, write=QueuedWrite)
    cdef inline int _feed_all(self, list pending, bint together, bint to_replicas) except -1
    @cython.locals(may_split=cython.bint)
    cdef inline int _feed_command(self, list argv, int database, int targets) except -1
    cdef int _feed(self, bytes data, int database, int targets) except -1
