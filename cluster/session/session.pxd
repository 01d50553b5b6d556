cimport cython


cdef class Connection:
    cpdef finish(self, object reply)
    cpdef wait_changed(self)
    cpdef Py_ssize_t input_bytes(self) except -1
    cpdef Py_ssize_t output_bytes(self) except -1
    cpdef socket_state(self)


@cython.final
cdef class Session:
    cdef public object id, address, local_address, origin, plain_origin, stream, deliver, close, created_ms
    cdef public object name, lib_name, lib_version, user, restricted_user, kind, tracking, waiting, last_command
    cdef public bint logged_in, authenticated, asking, readonly, queue_failed, watch_broken, replies_on
    cdef public bint queue_selects
    cdef public bint skips_next, skips, skips_late, no_evict, no_touch, monitors, has_deferred_pushes
    cdef public bint close_after_reply, follows_redirects
    cdef public int protocol, database, slot
    cdef public list queue, unshared_changes
    cdef public dict watched
    cdef public long long last_interaction_ms, write_offset, queued_bytes
    cdef public set channels, patterns, shard_channels
    cdef public Connection connection
    cdef public object context, rejection
    cdef object __weakref__

    cpdef detach(self)
    cpdef finish(self, object reply)
    cpdef enqueue(self, list argv)
    @cython.locals(unread=Py_ssize_t, unsent=Py_ssize_t, total=Py_ssize_t)
    cpdef Py_ssize_t memory_bytes(self) except -1
    cpdef forget_transaction(self)
