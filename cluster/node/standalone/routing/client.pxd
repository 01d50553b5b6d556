cimport cython

from starling.cluster.engine.command_table cimport CommandEntry
from starling.cluster.node.clients.connections cimport ClientConnection
from starling.cluster.node.clients.registry cimport Clients
from starling.cluster.node.standalone.routing.pipeline cimport Pipeline
from starling.cluster.node.standalone.routing.request cimport Request, compound
from starling.cluster.server.server cimport Server
from starling.cluster.session.acl.user cimport User
from starling.cluster.session.session cimport Session
from starling.cluster.session.unread_input cimport UnreadInput
from starling.protocol.resp.reader cimport RequestReader

cdef Py_ssize_t _UNREAD_BYTES_PAUSE, _MEASURED_BYTES_MIN, _PARSED_BYTES_MAX
cdef Py_ssize_t _STEPS_MAX, _WINDOWS_BYTES
cdef object _UNSENT_BYTES_PAUSE


@cython.final
cdef class RoutedClients:
    cdef public object clients, tunnels
    cdef public dict ordinary, connected, buffering


@cython.final
cdef class RoutedClient:
    cdef public Session session
    cdef RoutedClients _shared
    cdef Clients _clients
    cdef Server _server
    cdef ClientConnection _connection
    cdef RequestReader _reader
    cdef readonly UnreadInput unread
    cdef Pipeline _pipeline
    cdef object _world, _link, _unsent_bytes, _dispatcher, _disconnect, _timer
    cdef list _next
    cdef bytearray _pushes
    cdef long long _next_bytes, _timer_ms, _recheck_ms, _check_ms, _idle_checks
    cdef long long _checked_bytes, _blocked_from_ms
    cdef bint _is_gone
    cdef bint _is_idle, _is_open, _is_paused, _is_buffering, _has_ended, _is_plain, _awaits_engine, _has_used_engine

    cpdef received(self, bytes data)
    @cython.locals(parsed_bytes=Py_ssize_t)
    cpdef Py_ssize_t memory_bytes(self) except -1
    cpdef run(self)
    @cython.locals(pipeline=Pipeline, is_backed_up=cython.bint)
    cdef _run(self)
    cdef _write_replies(self)
    @cython.locals(pipeline=Pipeline, server=Server, is_current=cython.bint, _=Py_ssize_t)
    cdef _read_requests(self)
    @cython.locals(argv=list)
    cdef list _next_request(self)
    @cython.locals(argv=list)
    cdef list _parse(self)
    @cython.locals(entry=CommandEntry, user=User, slot=cython.int, request=Request)
    cdef bint _route(self, list argv) except -1
    cdef _served(self, object reply)
    @cython.locals(must_pause=cython.bint, size=Py_ssize_t)
    cdef _limit_memory(self, bint is_backed_up)
