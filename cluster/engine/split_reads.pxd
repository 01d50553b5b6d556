cimport cython

from starling.cluster.engine.command_table cimport CommandEntry
from starling.cluster.server.slot_stats cimport SlotStats
from starling.cluster.session.session cimport Session
from starling.protocol.keyslot cimport key_slot
from starling.protocol.resp.primitives cimport command_bytes


cpdef bint is_split_read(Session session, CommandEntry entry) except -1
@cython.locals(index=Py_ssize_t)
cpdef bint serves_all(bytearray serving, list argv) except -1
@cython.locals(index=Py_ssize_t)
cpdef count_by_slot(SlotStats stats, list argv, object reply, long long spent_ns)
