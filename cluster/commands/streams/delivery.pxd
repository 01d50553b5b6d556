cimport cython

from starling.cluster.commands.streams.arguments cimport GroupRef
from starling.cluster.commands.streams.groups cimport claim_command
from starling.cluster.commands.streams.read_requests cimport ReadRequest, ReplyBudget
from starling.cluster.server.context cimport Context
from starling.cluster.store.values.stream_groups cimport Consumer, Group, PendingEntry
from starling.protocol.stream_id cimport format_id


@cython.final
cdef class Delivery:
    cdef public ReplyBudget budget
    cdef Context _ctx
    cdef ReadRequest _request
    cdef object _count
    cdef list _propagated

    cpdef list new(self, GroupRef ref)
    @cython.locals(group=Group, pending=PendingEntry, text=bytes, reply=list)
    cdef list _deliver(self, GroupRef ref, Consumer consumer, object id_, tuple items)
    @cython.locals(found=Consumer)
    cdef Consumer _consumer(self, GroupRef ref)
