cimport cython

from starling.cluster.engine.command_table cimport CommandEntry, CommandTable
from starling.cluster.engine.executor cimport Executor
from starling.cluster.engine.requirement cimport Requirement
from starling.cluster.engine.unsafe_writes cimport Mark, UnsafeWrites
from starling.cluster.engine.waiting_replies cimport WaitingReplies
from starling.cluster.engine.write_acks cimport WriteAcks
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.cluster.server.server cimport Server
from starling.cluster.server.stored_writes cimport StoredWrites
from starling.cluster.session.session cimport Session

cdef object _NORMAL, _PUBSUB, _QUEUED, _NULL_ARRAY
cdef frozenset _MAY_END
cdef long long _NEVER


@cython.final
cdef class ReplyRules:
    cdef readonly WaitingReplies waiting
    cdef readonly set resent_names
    cdef object _resends, _ordinary_command
    cdef Server _server
    cdef Executor _executor
    cdef WriteAcks _acks
    cdef CommandTable _table
    cdef UnsafeWrites _unsafe
    cdef StoredWrites _stored
    cdef AofBuffer _aof_buffer
    cdef Replication _replication
    cdef Requirement _writes, _messages

    @cython.locals(aof_bytes=cython.longlong, has_acks=cython.bint, shows_latest=cython.bint,
                   entry=CommandEntry, mark=Mark, calls=Mark, has_written=cython.bint, need=Requirement)
    cpdef Requirement requirement_for(self, Session session, list argv, object reply, long long began_offset,
                                      long long began_count, long long now_ms)
    cpdef bint ends_connection(self, Session session, list argv) except -1
    cdef bint _is_ending(self, Session session, list argv) except -1
    cdef bint _may_be_resent(self, Session session, list argv) except -1
    cpdef note_request(self, Requirement need, Session session, list argv, list queue)
    @cython.locals(need=Requirement, is_ending=cython.bint)
    cdef Requirement _for_write(self, Session session, list argv, long long offset, long long aof_bytes)
    @cython.locals(awaits_disk=cython.bint, need=Requirement)
    cdef Requirement _for_read(self, Mark mark, bint has_acks)
    cpdef Requirement for_message(self)
    @cython.locals(need=Requirement)
    cpdef end_batch(self)
    cpdef bytes outcome(self, Requirement need, long long now_ms)
    cdef bint _waits_on(self, Requirement need, long long now_ms) except -1
