cimport cython

from starling.cluster.core.data.count cimport Count
from starling.cluster.durability.group_commit cimport GroupCommit
from starling.cluster.engine.reply_rules cimport ReplyRules
from starling.cluster.engine.write_acks cimport WriteAcks
from starling.cluster.node.persistence.aof.writer cimport AofWriter
from starling.cluster.server.server cimport Server
from starling.cluster.server.stored_writes cimport StoredWrites
from starling.cluster.store.clock cimport Clock


@cython.final
cdef class NodeRequestHooks:
    cdef Server _server
    cdef AofWriter _aof
    cdef ReplyRules _rules
    cdef WriteAcks _write_acks
    cdef StoredWrites _stored
    cdef GroupCommit _group_commit
    cdef Clock _clock
    cdef bint _has_timer
    cdef Count _inputs
    cdef readonly Count settled_inputs
    cdef list _begun_transfers, _unsent_publications
    cdef long long _saved_inputs, _inputs_without_moves, _batch_offset
    cdef object _node, _world, _data_set, _transfers, _engine

    @cython.locals(was_delaying=cython.bint, is_primary=cython.bint)
    cpdef before_reply(self)
    @cython.locals(group=GroupCommit, acks=WriteAcks, now_ns=cython.longlong, is_stored=cython.bint)
    cdef _commit_group(self)
    cdef _end_batch(self)
    cpdef disk_advanced(self, long long end_bytes, long long offset)
    cpdef _advance(self, long long end_bytes, long long offset)
    cpdef bint is_layout_saved(self) except -1
    @cython.locals(is_due=cython.bint)
    cdef _settle(self)
