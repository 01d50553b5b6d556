cimport cython

from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session
from starling.cluster.store.keyspace cimport Keyspace


@cython.final
cdef class Overhead:
    cdef readonly long long backlog, replicas, clients, append_only, tables, cluster_links, scripts, functions
    cdef readonly long long tracking, write_acks, total

    @cython.locals(database=Keyspace, entries=Py_ssize_t)
    cdef _measure(self, Server server)


@cython.locals(session=Session)
cdef _client_bytes(Server server)
