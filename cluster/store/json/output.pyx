"""Cython version of output.py. It writes into a bytes object that nothing else refers to."""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_GetItem
from cpython.ref cimport PyObject
from libc.string cimport memcpy


@cython.final
@cython.no_gc
@cython.freelist(4)
cdef class Output:
    def __cinit__(self, Py_ssize_t capacity):
        self._data, self._capacity = b"", capacity

    cdef inline char* _reserve(self, Py_ssize_t count) except NULL:
        cdef bytes larger
        if self.size + count > PyBytes_GET_SIZE(self._data):
            larger = PyBytes_FromStringAndSize(NULL, max(self._capacity, 2 * self.size + count))
            memcpy(PyBytes_AS_STRING(larger), PyBytes_AS_STRING(self._data), self.size)
            self._data = larger
        self.size += count
        return PyBytes_AS_STRING(self._data) + self.size - count

    cdef int add(self, bytes text) except -1:
        return self.add_slice(text, 0, len(text))

    cdef int add_slice(self, bytes text, Py_ssize_t start, Py_ssize_t end) except -1:
        if not 0 <= start <= end <= len(text):
            raise IndexError(start, end)
        memcpy(self._reserve(end - start), PyBytes_AS_STRING(text) + start, end - start)
        return 0

    cdef bint add_run(self, list parts, Py_ssize_t number) except -1:
        """Takes no reference to the part, which would make a forked child copy its page."""
        cdef PyObject* part = PyList_GetItem(parts, number)
        if not PyBytes_CheckExact(<object>part):
            return False
        self.add_slice(<bytes>part, 1, PyBytes_GET_SIZE(<object>part) - 1)
        return True

    cdef int add_character(self, int code_point) except -1:
        cdef int index, more = (code_point >= 0x80) + (code_point >= 0x800) + (code_point >= 0x10000)
        cdef unsigned char* out = <unsigned char*>self._reserve(more + 1)
        for index in range(more, 0, -1):
            out[index] = 0x80 | code_point & 0x3F
            code_point >>= 6
        out[0] = code_point | (0xFF80 >> more & 0xFF if more else 0)
        return 0

    cdef bytes take(self, Py_ssize_t start):
        cdef bytes text
        if not start and self.size == len(self._data):
            text, self._data = self._data, b""
        else:
            text = PyBytes_FromStringAndSize(PyBytes_AS_STRING(self._data) + start, self.size - start)
        self.size = start
        return text
