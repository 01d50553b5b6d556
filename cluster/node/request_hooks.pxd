cimport cython

from starling.cluster.node.persistence.aof cimport AofWriter
from starling.cluster.server.server cimport Server


@cython.final
cdef class NodeRequestHooks:
    cdef Server _server
    cdef AofWriter _aof
    cdef list _begun_transfers
    cdef object _node, _driver, _saved_inputs, _inputs_without_moves

    @cython.locals(server=Server)
    cpdef before_reply(self)
    cdef _wait_for_data_layout(self, object driver)
    cdef _settle(self)
