cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session


@cython.locals(
    now_ms=cython.longlong, age_s=cython.longlong, idle_s=cython.longlong, argv_bytes=Py_ssize_t,
    unserved=Py_ssize_t, unsent=Py_ssize_t, descriptor=Py_ssize_t, writes=Py_ssize_t, queued=Py_ssize_t,
    redirect=cython.longlong,
)
cpdef bytes describe(Context ctx, Session session)
@cython.locals(letters=str)
cpdef str flag_letters(Session session)
@cython.locals(address=str)
cdef bint _is_unix(Session session) except -1


@cython.final
cdef class ClientCounts:
    cdef readonly Py_ssize_t connected, relayed, blocked, pubsub, watching

    @cython.locals(session=Session, is_sentinel=cython.bint, is_relayed=cython.bint, any_watches=cython.bint)
    cdef _count(self, Server server)
