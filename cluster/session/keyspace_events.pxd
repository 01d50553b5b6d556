cimport cython

from starling.cluster.session.pubsub cimport PubSub


@cython.final
cdef class KeyspaceEvents:
    cdef int _database_count
    cdef public str wanted
    cdef public object divert
    cdef PubSub _pubsub

    @cython.locals(wanted=str)
    cpdef notify(self, object database, object event, object key)
