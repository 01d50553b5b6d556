cimport cython


@cython.final
cdef class Session:
    cdef public object id, address, local_address, origin, deliver, close, created_ms
    cdef public object name, lib_name, lib_version, user, restricted_user, kind, tracking, waiting, last_command
    cdef public bint logged_in, authenticated, fast_path_allowed, asking, readonly, queue_failed, watch_broken, replies_on
    cdef public bint skips_next, skips, skips_late, no_evict, no_touch, monitors, has_deferred_pushes
    cdef public bint close_after_reply, follows_redirects
    cdef public int protocol, database, slot
    cdef public list queue
    cdef public dict watched
    cdef public long long last_interaction_ms, write_offset, queued_bytes
    cdef public set channels, patterns, shard_channels
    cdef public object buffers, on_finish, context, rejection
    cdef object __weakref__

    cpdef refresh(self)
    cpdef detach(self)
    cpdef finish(self, object reply)
    cpdef enqueue(self, list argv)
    cpdef forget_transaction(self)
