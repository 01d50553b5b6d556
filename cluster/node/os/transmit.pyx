"""The Cython version of transmit.py, which documents these functions."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.exc cimport PyErr_CheckSignals, PyErr_SetFromErrno
from cpython.object cimport Py_SIZE

import select

cdef extern from "<sys/socket.h>" nogil:
    """
    #ifndef MSG_NOSIGNAL
    #define MSG_NOSIGNAL 0  /* Python ignores SIGPIPE anyway. */
    #endif
    """
    enum:
        MSG_NOSIGNAL
    Py_ssize_t recv(int descriptor, void* data, size_t size, int flags)
    Py_ssize_t c_send "send"(int descriptor, const void* data, size_t size, int flags)

cdef extern from * nogil:
    """
    #if __has_include(<sys/epoll.h>)
    #include <sys/epoll.h>
    #else  /* Never called, because Python has no select.epoll either. */
    typedef union { int fd; } epoll_data_t;
    struct epoll_event { unsigned int events; epoll_data_t data; };
    #define epoll_wait(epoll, events, count, timeout_ms) 0
    #endif
    """
    ctypedef union epoll_data_t:
        int fd
    cdef struct epoll_event:
        unsigned int events
        epoll_data_t data
    int epoll_wait(int epoll, epoll_event* events, int count, int timeout_ms)

cdef enum:
    SENT_BYTES_MAX = 1 << 19

READ_BYTES = 1 << 16
SEND_BYTES = SENT_BYTES_MAX

# Returned without a copy when a read fills it.
cdef bytes buffer = PyBytes_FromStringAndSize(NULL, READ_BYTES)


cdef class Readiness:
    def __init__(self, poll_set):
        self._poll_set = poll_set
        self._epoll = poll_set.fileno() if type(poll_set) is getattr(select, "epoll", None) else -1

    cpdef int wait(self, int timeout_ms) except -1:
        if self._epoll < 0:
            self._found = self._poll_set.poll(timeout_ms / 1000.0, EVENTS)
            return len(self._found)
        cdef epoll_event[EVENTS] found
        cdef int at, count
        PyErr_CheckSignals()
        with nogil:
            count = epoll_wait(self._epoll, found, EVENTS, timeout_ms)
        for at in range(count):
            self._found_by_epoll[at] = Event(found[at].data.fd, found[at].events)
        return max(count, 0)

    cpdef int descriptor(self, int index) except -1:
        if self._epoll < 0:
            return self._found[index][0]
        return self._found_by_epoll[index].descriptor

    cpdef int events(self, int index) except -1:
        if self._epoll < 0:
            return self._found[index][1]
        return self._found_by_epoll[index].events


cpdef bytes receive(int descriptor):
    global buffer
    cdef Py_ssize_t size = recv(descriptor, PyBytes_AS_STRING(buffer), PyBytes_GET_SIZE(buffer), 0)
    if size < 0:
        PyErr_SetFromErrno(OSError)
    if size < PyBytes_GET_SIZE(buffer):
        return PyBytes_FromStringAndSize(PyBytes_AS_STRING(buffer), size)
    full, buffer = buffer, PyBytes_FromStringAndSize(NULL, size)
    return full


cpdef Py_ssize_t send(int descriptor, object data, Py_ssize_t start) except -1:
    cdef const char* at = PyBytes_AS_STRING(data) if isinstance(data, bytes) else PyByteArray_AS_STRING(<bytearray?>data)
    cdef Py_ssize_t sent = c_send(descriptor, at + start, min(Py_SIZE(data) - start, SENT_BYTES_MAX), MSG_NOSIGNAL)
    if sent < 0:
        PyErr_SetFromErrno(OSError)
    return sent
