# cython: boundscheck=False, wraparound=False
"""The Cython version of datagrams.py. It reads many UDP datagrams per system call, because anyone can flood
the cluster bus port with junk, and the system calls are most of the cost of such a flood.

A datagram longer than any valid message is truncated, and then fails to parse.
"""

from cpython.bytes cimport PyBytes_FromStringAndSize

import socket

cdef extern from "<netinet/in.h>" nogil:
    cdef struct in_addr:
        unsigned int s_addr
    cdef struct sockaddr_in:
        unsigned short sin_port
        in_addr sin_addr
    unsigned short ntohs(unsigned short)

cdef extern from "<arpa/inet.h>" nogil:
    enum:
        AF_INET
        INET_ADDRSTRLEN
    const char* inet_ntop(int family, const void* address, char* text, unsigned int size)

cdef extern from "<sys/socket.h>" nogil:
    """
    #ifdef MSG_WAITFORONE  /* This flag exists only where recvmmsg() does. */
    #define HAS_RECVMMSG 1
    #else
    #define HAS_RECVMMSG 0
    struct mmsghdr { struct msghdr msg_hdr; unsigned int msg_len; };
    #define recvmmsg(descriptor, messages, count, flags, timeout) 0
    #endif
    """
    enum:
        HAS_RECVMMSG
        MSG_DONTWAIT
    cdef struct iovec:
        void* iov_base
        size_t iov_len
    cdef struct msghdr:
        void* msg_name
        unsigned int msg_namelen
        iovec* msg_iov
        size_t msg_iovlen
    cdef struct mmsghdr:
        msghdr msg_hdr
        unsigned int msg_len
    int recvmmsg(int descriptor, mmsghdr* messages, unsigned int count, int flags, void* timeout)

cdef enum:
    BATCH = 64
    BUFFER_BYTES = 2048

cdef char[BATCH][BUFFER_BYTES] buffers
cdef sockaddr_in[BATCH] senders
cdef iovec[BATCH] vectors
cdef mmsghdr[BATCH] messages


# The property `socket.family` would build an enum member in interpreted code.
cdef object family_of = socket.SocketType.family.__get__

cpdef list receive(object sock, int count):
    cdef list found = []
    cdef int received = BATCH, index
    cdef char[INET_ADDRSTRLEN] text
    cdef unsigned int address = 0
    cdef str host = "0.0.0.0"
    if not HAS_RECVMMSG or family_of(sock) != AF_INET:
        return receive_one_by_one(sock, count)
    while len(found) < count and received == BATCH:
        for index in range(BATCH):
            vectors[index].iov_base, vectors[index].iov_len = buffers[index], BUFFER_BYTES
            messages[index].msg_hdr.msg_name = &senders[index]
            messages[index].msg_hdr.msg_namelen = sizeof(sockaddr_in)
            messages[index].msg_hdr.msg_iov, messages[index].msg_hdr.msg_iovlen = &vectors[index], 1
        received = recvmmsg(sock.fileno(), messages, BATCH, MSG_DONTWAIT, NULL)
        for index in range(received):
            if senders[index].sin_addr.s_addr != address:
                address = senders[index].sin_addr.s_addr
                inet_ntop(AF_INET, &senders[index].sin_addr, text, INET_ADDRSTRLEN)
                host = text.decode("ascii")
            data = PyBytes_FromStringAndSize(buffers[index], messages[index].msg_len)
            found.append((data, host, ntohs(senders[index].sin_port)))
    return found


cdef list receive_one_by_one(sock, int count):
    cdef list found = []
    for _ in range(count):
        try:
            data, address = sock.recvfrom(BUFFER_BYTES)
        except BlockingIOError:
            break
        except OSError:
            continue
        found.append((data, address[0], address[1]))
    return found
