cimport cython

from starling.cluster.core.data.count cimport Count
from starling.cluster.engine.unstored_writes cimport UnstoredWrites
from starling.cluster.node.persistence.aof cimport AofWriter
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.cluster.server.server cimport Server


@cython.final
cdef class NodeRequestHooks:
    cdef Server _server
    cdef AofWriter _aof
    cdef UnstoredWrites _unstored
    cdef Count _inputs
    cdef readonly Count settled_inputs
    cdef list _begun_transfers, _unsent_publications
    cdef long long _saved_inputs, _inputs_without_moves
    cdef object _node, _world, _data_set, _transfers

    @cython.locals(aof_buffer=AofBuffer)
    cpdef before_reply(self)
    cdef bint _awaits_base(self) except -1
    @cython.locals(server=Server, always_syncs=cython.bint)
    cdef _flush_aof(self)
    cdef _wait_for_data_layout(self, object cluster)
    @cython.locals(is_due=cython.bint)
    cdef _settle(self)
