cimport cython

from starling.cluster.core.data.count cimport Count
from starling.cluster.node.persistence.aof cimport AofWriter
from starling.cluster.server.server cimport Server


@cython.final
cdef class NodeRequestHooks:
    cdef Server _server
    cdef AofWriter _aof
    cdef Count _inputs
    cdef readonly Count settled_inputs
    cdef list _begun_transfers, _unsent_publications
    cdef long long _saved_inputs, _inputs_without_moves
    cdef object _node, _world, _data_set, _transfers

    @cython.locals(server=Server, always_syncs=cython.bint)
    cpdef before_reply(self)
    cdef _wait_for_data_layout(self, object cluster)
    @cython.locals(is_due=cython.bint)
    cdef _settle(self)
