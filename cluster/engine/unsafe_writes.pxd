cimport cython

from starling.cluster.engine.command_table cimport CommandEntry, CommandTable
from starling.cluster.engine.key_marks cimport KeyMarks
from starling.cluster.engine.propagate cimport WriteList
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.cluster.server.stored_writes cimport StoredWrites

cdef Py_ssize_t _KEYS_MAX
cdef int _NO_DATA, _LIBRARIES, _OWN_KEYS, _CALLS, _ANY_KEY


@cython.final
cdef class Mark:
    cdef readonly long long serial, offset, aof_bytes


cdef Mark _later(Mark one, Mark other)


cdef class UnsafeWrites(WriteList):
    cdef public bint has_acks
    cdef readonly long long count
    cdef readonly Mark latest
    cdef CommandTable _table
    cdef StoredWrites _stored
    cdef Replication _replication
    cdef AofBuffer _aof_buffer
    cdef bint _is_batch_open
    cdef Mark _older_mark, _floor, _calls
    cdef object _caller
    cdef KeyMarks _keys, _older_keys

    cpdef Py_ssize_t size_bytes(self) except -1
    cpdef bint is_kept(self) except -1
    @cython.locals(entry=CommandEntry)
    cpdef int add(self, list argv) except -1
    cdef _add_keys(self, list keys)
    @cython.final
    cdef inline int _extend_batch(self) except -1
    cdef _open_batch(self)
    @cython.locals(mark=Mark)
    cpdef end_batch(self, long long confirmed)
    @cython.locals(scope=cython.int)
    cpdef Mark shown_by(self, CommandEntry entry, list argv, Mark calls)
    @cython.locals(mark=Mark, keys=list)
    cpdef Mark of_keys(self, CommandEntry entry, list argv)
    @cython.locals(mark=Mark)
    cdef Mark _of_key(self, object key, Mark earlier)
    @cython.locals(mark=Mark)
    cpdef note_call(self, object client, CommandEntry entry, list argv)
    cpdef Mark take_calls(self, object client)
