cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session

cdef int _SEVERAL_SLOTS


cdef object _multi(Context ctx)
@cython.locals(session=Session, server=Server, queue=list, failed=cython.bint, broken=cython.bint)
cdef object _exec(Context ctx)
@cython.locals(written=list)
cdef object _run(Server server, Session session, list queue)
cdef object _watch(Context ctx, tuple keys)
cdef object _unwatch(Context ctx)
cdef _end_transaction(Context ctx)
cdef bint _watched_key_changed(Server server, Session session) except -1
