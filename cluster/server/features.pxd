cimport cython

from starling.cluster.replication.primary cimport Replica
from starling.cluster.replication.primary_side cimport PrimarySide
from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.cluster.store.key_entry cimport KeyEntry, collection_in
from starling.cluster.store.table cimport Slot


@cython.locals(server=Server, primary_side=PrimarySide, replica=Replica, lacking=cython.ulonglong)
cpdef use_feature(Context ctx, object feature)
cpdef record_feature(Server server, object feature)
cpdef use_value(Context ctx, object value)
@cython.locals(slot=Slot, entry=KeyEntry, keys=list)
cdef bint _has_key_of_type(Server server, object kind) except -1
