cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session
from starling.cluster.store.keyspace cimport Keyspace


@cython.final
cdef class Applier:
    cdef Server _server
    cdef object _run
    cdef list _transaction
    cdef bytes _missing_database
    cdef public Session session

    cpdef int database(self) except -1
    @cython.locals(name=bytes)
    cpdef apply(self, list argv)
    @cython.locals(context=Context, database=Keyspace)
    cdef _apply(self, list argv)
