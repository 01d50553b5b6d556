"""The Cython version of transmit.py, which documents these functions."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.exc cimport PyErr_CheckSignals, PyErr_SetFromErrno
from cpython.object cimport Py_SIZE
from libc.string cimport memcmp, memset
from posix.unistd cimport close

import os
import select

from starling.cluster.node.os.readiness import change_events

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

cdef extern from "<arpa/inet.h>" nogil:
    """
    #include <fcntl.h>
    #include <sys/un.h>
    typedef union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
        struct sockaddr_un local;
        struct sockaddr_storage largest;
    } SocketName;

    static int accept_nonblocking(int listener, struct sockaddr *name, socklen_t *size) {
    #ifdef __linux__
        return accept4(listener, name, size, SOCK_NONBLOCK | SOCK_CLOEXEC);
    #else
        int descriptor = accept(listener, name, size);
        if (descriptor >= 0) {
            fcntl(descriptor, F_SETFD, FD_CLOEXEC);
            fcntl(descriptor, F_SETFL, O_NONBLOCK);
        }
        return descriptor;
    #endif
    }
    """
    enum:
        AF_UNSPEC, AF_INET, AF_INET6, AF_UNIX, INET6_ADDRSTRLEN
    ctypedef unsigned int socklen_t
    cdef struct sockaddr:
        int sa_family
    cdef struct in_addr:
        unsigned int s_addr
    cdef struct in6_addr:
        pass
    cdef struct sockaddr_in:
        unsigned short sin_port
        in_addr sin_addr
    cdef struct sockaddr_in6:
        unsigned short sin6_port
        in6_addr sin6_addr
    cdef struct sockaddr_un:
        char* sun_path
    ctypedef union SocketName:
        sockaddr any
        sockaddr_in v4
        sockaddr_in6 v6
        sockaddr_un local
    int accept_nonblocking(int listener, sockaddr* name, socklen_t* size)
    int getsockname(int descriptor, sockaddr* name, socklen_t* size)
    const char* inet_ntop(int family, const void* address, char* text, socklen_t size)
    unsigned int ntohl(unsigned int value)
    unsigned short ntohs(unsigned short value)

cdef extern from * nogil:
    """
    #if __has_include(<sys/epoll.h>)
    #include <sys/epoll.h>
    #else  /* Never called, because Python has no select.epoll either. */
    typedef union { int fd; } epoll_data_t;
    struct epoll_event { unsigned int events; epoll_data_t data; };
    #define epoll_wait(epoll, events, count, timeout_ms) 0
    #define epoll_ctl(epoll, operation, descriptor, event) 0
    enum { EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD };
    #endif
    """
    ctypedef union epoll_data_t:
        int fd
    cdef struct epoll_event:
        unsigned int events
        epoll_data_t data
    enum:
        EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD
    int epoll_ctl(int epoll, int operation, int descriptor, epoll_event* event)
    int epoll_wait(int epoll, epoll_event* events, int count, int timeout_ms)

cdef enum:
    SENT_BYTES_MAX = 1 << 19

READ_BYTES = 1 << 16
SEND_BYTES = SENT_BYTES_MAX

# Returned without a copy when a read fills it.
cdef bytes buffer = PyBytes_FromStringAndSize(NULL, READ_BYTES)
cdef tuple octets = tuple(map(str, range(256)))
# Most connections have the same local address as the one before.
cdef SocketName last_name
cdef tuple last_address = None


cdef class Readiness:
    def __init__(self, poll_set):
        self._poll_set = poll_set
        self._epoll = poll_set.fileno() if type(poll_set) is getattr(select, "epoll", None) else -1

    cpdef watch(self, int descriptor, int before, int events):
        cdef epoll_event event
        cdef int operation = EPOLL_CTL_DEL if not events else EPOLL_CTL_MOD if before else EPOLL_CTL_ADD
        event.events, event.data.fd = events, descriptor
        if self._epoll < 0:
            change_events(self._poll_set, descriptor, before, events)
        elif epoll_ctl(self._epoll, operation, descriptor, &event) < 0:
            PyErr_SetFromErrno(OSError)

    cpdef int wait(self, int timeout_ms) except -1:
        if self._epoll < 0:
            self._found = self._poll_set.poll(timeout_ms / 1000.0, EVENTS)
            return len(self._found)
        cdef epoll_event[EVENTS] found
        cdef int at, count
        PyErr_CheckSignals()
        if timeout_ms:
            with nogil:
                count = epoll_wait(self._epoll, found, EVENTS, timeout_ms)
        else:
            count = epoll_wait(self._epoll, found, EVENTS, 0)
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


cdef tuple ip_address(SocketName* name):
    cdef char[INET6_ADDRSTRLEN] text
    cdef unsigned int ip
    if name.any.sa_family == AF_INET:  # inet_ntop() uses sprintf(), which costs as much as a request.
        ip = ntohl(name.v4.sin_addr.s_addr)
        host = ".".join((octets[ip >> 24], octets[ip >> 16 & 255], octets[ip >> 8 & 255], octets[ip & 255]))
        return host, ntohs(name.v4.sin_port)
    if name.any.sa_family == AF_INET6:
        return inet_ntop(AF_INET6, &name.v6.sin6_addr, text, sizeof(text)).decode(), ntohs(name.v6.sin6_port)
    return None


def accept(int listener):
    cdef SocketName name
    cdef socklen_t size = sizeof(name)
    name.any.sa_family = AF_UNSPEC
    cdef int descriptor = accept_nonblocking(listener, &name.any, &size)
    if descriptor < 0:
        PyErr_SetFromErrno(OSError)
    try:
        return descriptor, ip_address(&name)
    except MemoryError:
        close(descriptor)
        raise


cpdef tuple local_address(int descriptor):
    global last_name, last_address
    cdef SocketName name
    cdef socklen_t size = sizeof(name)
    memset(&name, 0, size)  # This ends a path of any length.
    if getsockname(descriptor, &name.any, &size) < 0:
        PyErr_SetFromErrno(OSError)
    if name.any.sa_family == AF_UNIX:
        return os.fsdecode(<bytes>name.local.sun_path), 0
    if memcmp(&name, &last_name, sizeof(sockaddr_in6)):
        last_address = ip_address(&name)
        last_name = name
    return last_address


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


cpdef close_socket(int descriptor):
    close(descriptor)
