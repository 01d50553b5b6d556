cimport cython

from starling.cluster.engine.command_table cimport CommandEntry
from starling.cluster.node.clients.router cimport RequestRouter
from starling.cluster.node.clients.stalls cimport StallCheck
from starling.cluster.node.standalone.routing.pipeline cimport Pipeline
from starling.cluster.node.standalone.routing.request cimport Request, compound
from starling.cluster.server.server cimport Server
from starling.cluster.session.acl.user cimport User
from starling.cluster.session.session cimport Session


@cython.final
cdef class RoutedClients:
    cdef public object tunnels, links
    cdef set _owner_ids
    cdef public dict ordinary, connected


cdef class RoutedClient(RequestRouter):
    cdef readonly Session session
    cdef RoutedClients _shared
    cdef Server _server
    cdef Pipeline _pipeline
    cdef StallCheck _stall_check
    cdef object _world, _link, _dispatcher
    cdef long long _backed_up_ms, _blocked_from_ms, _waiting_since_ms, _gave_up_ms, _reset_due_ms
    cdef bint _is_plain, _has_ended

    cdef begin(self, bint is_backed_up)
    cdef bint take_reply(self, bytearray out) except -1
    cdef bint _may_hide_end(self) except -1
    cdef bint accepts(self) except -1
    @cython.locals(entry=CommandEntry, user=User, slot=cython.int, request=Request)
    cdef bint route(self, list argv) except -1
    cdef bint after_engine(self) except -1
    cdef long long flush(self, bint is_drained) except -2
    cdef Py_ssize_t request_bytes(self) except -1
    cdef Py_ssize_t reply_bytes(self) except -1
