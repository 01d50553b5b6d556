cimport cython
from cpython.object cimport PyObject


cdef struct MarkCell:
    size_t hash
    PyObject* mark  # NULL if the cell is free


@cython.final
cdef class KeyMarks:
    cdef readonly Py_ssize_t count
    cdef MarkCell* _cells
    cdef Py_ssize_t _capacity
    cdef list _marks  # holds the cells' references
    cdef PyObject* _latest

    cpdef int put(self, object key, object mark) except -1
    cpdef object get(self, object key)
    cpdef clear(self)
    cpdef Py_ssize_t size_bytes(self) noexcept
    cdef int _grow(self) except -1
