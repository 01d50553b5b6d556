cimport cython

from starling.cluster.engine.command_table cimport CommandEntry, CommandTable
from starling.protocol.aof cimport Annotation, AofReader

cdef Py_ssize_t _COMMANDS_PER_STEP
cdef frozenset _DATABASE_COMMANDS


@cython.final
cdef class AofReplay:
    cdef object _server, _engine, _name, _position
    cdef CommandTable _table
    cdef AofReader _reader
    cdef bytes _trailer
    cdef object _offset, _run_offset, _run_database
    cdef bint _is_primary
    cdef readonly object multi_offset
    cdef readonly long long trailer_end

    cdef _read(self, list commands)
    cdef _note(self, Annotation annotation)
    cdef _note_position(self, bytes text)
    @cython.locals(entry=CommandEntry)
    cdef _check(self, list argv, long long start)
