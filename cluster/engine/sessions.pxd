cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session


@cython.final
cdef class Sessions:
    cdef Server _server
    cdef Session _primary
    cdef object _on_close
    cdef long long _next_id

    @cython.locals(server=Server, session=Session)
    cpdef Session open(self, address, local_address, deliver, close)
    cpdef close(self, Session session)
    cdef long long _new_id(self) except *
