# cython: boundscheck=False, wraparound=False, cdivision=True
"""Overwrites short bytes objects that nothing else refers to any more, which is cheaper than allocating them."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.ref cimport Py_INCREF, Py_XDECREF
from libc.string cimport memcpy

cdef PyObject* spares[(REUSED_BYTES_MAX >> 4) + 1]  # One for each size class.


cdef bytes short_lived_bytes(const char* text, Py_ssize_t size):
    """Like PyBytes_FromStringAndSize(), for a result that is usually dropped before the next call."""
    cdef PyObject** spare
    if not 1 < size <= REUSED_BYTES_MAX:  # Python shares the shortest.
        return PyBytes_FromStringAndSize(text, size)
    spare = &spares[size >> 4]
    if spare[0] == NULL or Py_REFCNT(spare[0]) != 1:
        renew(spare, size)
    memcpy(reset_bytes(spare[0], size), text, size)
    return <bytes>spare[0]


cdef int renew(PyObject** spare, Py_ssize_t size) except -1:
    cdef bytes created = PyBytes_FromStringAndSize(NULL, size | PADDING)
    Py_INCREF(created)
    Py_XDECREF(spare[0])
    spare[0] = <PyObject*>created
    return 0
