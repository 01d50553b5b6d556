cimport cython

from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session
from starling.cluster.store.keyspace cimport Keyspace


@cython.locals(database=Keyspace, entries=Py_ssize_t)
cpdef overhead(Server server)
@cython.locals(session=Session)
cdef _client_bytes(Server server)
