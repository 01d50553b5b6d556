cimport cython

from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.protocol.resp.large_bulks cimport has_large
from starling.protocol.resp.primitives cimport encode_command
from starling.protocol.reused_lists cimport drop_all

cdef int _AOF, _REPLICAS, _OBSERVER


cdef class WriteList:
    cpdef bint is_kept(self) except -1
    cpdef add(self, list argv)


@cython.final
cdef class Propagation:
    cdef AofBuffer _aof_buffer
    cdef Replication _replication
    cdef object _out_of_memory
    cdef public object observer, renamer
    cdef public WriteList unsafe
    cdef public list pending
    cdef list _spare
    cdef public int depth, targets

    @cython.locals(has_aof=cython.bint, has_replicas=cython.bint, observed=cython.int)
    cdef int _wanted(self, int targets, int allowed) except -1
    cpdef add(self, object database, list argv)
    cpdef add_call(self, object database, list argv, list rewritten, int targets)
    @cython.locals(pending=list, spare=list)
    cpdef flush(self, bint together, bint to_replicas=*)
    @cython.locals(targets=cython.int)
    cpdef flush_applied(self, list argv, bytes encoded)
    @cython.locals(allowed=cython.int, all_targets=cython.int, targets=cython.int, wraps=cython.bint)
    cdef _feed_all(self, list pending, bint together, bint to_replicas)
    cdef _feed(self, bytes data, int database, int targets)
