cimport cython

from starling.cluster.server.server cimport Server
from starling.cluster.store.keyspace cimport Keyspace


@cython.locals(database=Keyspace)
cpdef bint has_expired(Server server) except -1
