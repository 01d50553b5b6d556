"""Cython version of append_write.py."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.exc cimport PyErr_SetFromErrno
from libc.errno cimport EINTR, errno
from libc.limits cimport INT_MAX
from posix.unistd cimport write


cpdef Py_ssize_t write_buffer(int descriptor, bytearray data) except -1:
    # macOS refuses a larger size.
    cdef Py_ssize_t count = write(descriptor, PyByteArray_AS_STRING(data), min(len(data), INT_MAX))
    if count < 0 and errno != EINTR:
        PyErr_SetFromErrno(OSError)
    return max(count, 0)
