cdef class RequestRouter:
    cdef begin(self, bint is_backed_up)
    cdef bint take_reply(self, bytearray out) except -1
    cdef bint accepts(self) except -1
    cdef bint route(self, list argv) except -1
    cdef bint after_engine(self) except -1
    cdef long long flush(self, bint is_drained) except -2
    cdef Py_ssize_t request_bytes(self) except -1
    cdef Py_ssize_t reply_bytes(self) except -1
