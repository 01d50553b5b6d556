cimport cython

from starling.cluster.engine.command_table cimport CommandEntry, common_slot
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session


@cython.final
cdef class Request:
    cdef public Session session
    cdef public Entry entry
    cdef public list argv, queued, queued_flags
    cdef public frozenset flags

    cpdef bint any(self, str flag) except -1
    cpdef bint every(self, str flag) except -1


cpdef object authenticated(Server server, Request request)
cpdef object protected(Server server, Request request)
cpdef object permitted(Server server, Request request)
@cython.locals(slot=cython.int, session=Session)
cpdef object routed(Server server, Request request)
cpdef object verified(Server server, Request request)
cpdef object memory(Server server, Request request)
cpdef object tracked(Server server, Request request)
cpdef object savable(Server server, Request request)
cpdef object enough_replicas(Server server, Request request)
cpdef object writable(Server server, Request request)
cpdef object subscribed(Server server, Request request)
cpdef object fresh(Server server, Request request)
cpdef object loaded(Server server, Request request)
cpdef object idle(Server server, Request request)
cpdef object data_from_client(Server server, Request request)
cpdef object unpaused(Server server, Request request)
@cython.locals(entry=CommandEntry, slot=cython.int, common=cython.int)
cpdef bint may_run_together(list queued, object serving) except -1
