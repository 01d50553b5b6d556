cimport cython

from starling.cluster.engine.command_table cimport CommandEntry, common_slot
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session
from starling.protocol.resp.large_bulks cimport has_large, is_huge
from starling.protocol.resp.primitives cimport command_bytes


@cython.final
cdef class Request:
    cdef public Session session
    cdef public CommandEntry entry
    cdef public list argv, queued, queued_flags
    cdef public frozenset flags

    cpdef bint any(self, str flag) except -1
    cpdef bint every(self, str flag) except -1


cpdef object check_shared_state(Server server, Request request)
cpdef object check_authenticated(Server server, Request request)
cpdef object check_protected(Server server, Request request)
cpdef object check_acl(Server server, Request request)
@cython.locals(slot=cython.int, session=Session)
cpdef object check_slot(Server server, Request request)
cpdef object check_hand_over(Server server, Request request)
cpdef object check_restart_verified(Server server, Request request)
cpdef object check_memory(Server server, Request request)
cpdef object check_huge_write(Server server, Request request)
cpdef object limit_tracking_table(Server server, Request request)
cpdef object check_disk_errors(Server server, Request request)
cdef bint _may_write(Request request) except -1
cpdef object check_disk_backlog(Server server, Request request)
cpdef object check_min_replicas(Server server, Request request)
cpdef object check_read_only_replica(Server server, Request request)
cpdef object check_subscriber_mode(Server server, Request request)
cpdef object check_stale_replica(Server server, Request request)
cpdef object check_loading(Server server, Request request)
cpdef object check_data_usable(Server server, Request request)
cpdef object check_busy_script(Server server, Request request)
cpdef object check_replica_access(Server server, Request request)
cpdef object check_paused(Server server, Request request)
cpdef object check_late_asking(Server server, Request request)
