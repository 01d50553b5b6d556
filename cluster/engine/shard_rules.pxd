cimport cython

from starling.cluster.engine.command_table cimport CommandEntry, CommandTable
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session
from starling.protocol.keyslot cimport key_slot

cdef int _SEVERAL_SLOTS
cdef str _CROSS_SLOT, _MULTI_SET, _SPLIT
cdef frozenset _SPLITTABLE


cpdef str slots_kind(CommandEntry entry)
@cython.locals(name=str)
cpdef str command_kind(CommandEntry entry, list argv, bint is_in_transaction)
@cython.locals(kind=str)
cpdef log_command(Server server, Session session, CommandEntry entry, list argv)
@cython.locals(kind=str, script=bytes)
cpdef log_slots(Server server, Session session, CommandEntry entry, list argv)
cdef bytes _script_name(Server server, str command, bytes argument)
@cython.locals(kind=str, is_counted=cython.bint, keys=list, argv=list, entry=CommandEntry)
cpdef log_queued(Server server, CommandTable table, Session session)
