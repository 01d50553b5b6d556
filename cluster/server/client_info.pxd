cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.server.info_text cimport InfoText
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session

cdef object _NORMAL, _REPLICA, _PUBSUB

cpdef bint is_duplicate(Session session) except -1
cpdef bytes describe(Context ctx, Session session)
@cython.locals(out=InfoText, now_ms=cython.longlong)
cpdef bytes describe_all(Context ctx, list sessions)
@cython.locals(
    name=bytes, lib_name=bytes, lib_version=bytes, created_ms=cython.longlong, age_s=cython.longlong,
    idle_s=cython.longlong, unsent=Py_ssize_t, writes=Py_ssize_t, is_served=cython.bint,
)
cdef _write_line(Context ctx, InfoText out, Session session, long long now_ms)
@cython.locals(letters=str)
cpdef str flag_letters(Session session)
@cython.locals(address=str)
cdef bint _is_unix(Session session) except -1


@cython.final
cdef class ClientCounts:
    cdef readonly Py_ssize_t connected, relayed, blocked, pubsub, watching

    @cython.locals(session=Session, is_sentinel=cython.bint, is_relayed=cython.bint, any_watches=cython.bint)
    cdef _count(self, Server server)
