cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.cluster.store.key_entry cimport KeyEntry, value_in
from starling.protocol.keyslot cimport key_slot

cdef object _PRIMARY


cpdef bint is_apart(Context ctx, bytes key, bytes other) except -1
@cython.locals(entry=KeyEntry, server=Server)
cpdef object linked_value(Context ctx, bytes key, bytes other)
