from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session
from starling.cluster.store.keyspace cimport Keyspace
from starling.cluster.store.prefetch cimport prefetch


cdef class Context:
    cdef public Server server
    cdef public Session session, client
    cdef public Keyspace db
    cdef public list argv
    cdef public object rewritten

    cpdef changed(self, bytes key, bytes event, long long count=*, Keyspace database=*)
