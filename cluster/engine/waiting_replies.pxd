cimport cython

from starling.cluster.session.session cimport Connection


cdef class WaitingConnection(Connection):
    cpdef send(self)
    cpdef release(self, long long overdue_ms=*)


@cython.final
cdef class WaitingReplies:
    cdef readonly dict connections

    cpdef add(self, object connection)
    cpdef forget(self, object connection)
    @cython.locals(connection=WaitingConnection)
    cpdef release(self, long long overdue_ms=*)
