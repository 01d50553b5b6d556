# cython: boundscheck=False, wraparound=False
"""Cython version of key_marks.py. It keeps only each key's hash, which the keyspace has computed already.

Two keys with the same 64-bit hash share the later mark, so a collision can only make a read wait longer.
"""

from cpython.mem cimport PyMem_Calloc, PyMem_Free
from cpython.object cimport PyObject_Hash
from libc.string cimport memset

from starling.protocol.reused_lists cimport drop_all

cdef enum:
    CAPACITY_MIN = 64
    KEPT_CAPACITY_MAX = 2048
    KEPT_CELLS_PER_KEY = 16


cdef inline MarkCell* cell_for(MarkCell* cells, size_t capacity, size_t hash) noexcept:
    cdef size_t at = hash & (capacity - 1)
    while cells[at].mark != NULL and cells[at].hash != hash:
        at = at + 1 & (capacity - 1)
    return &cells[at]


cdef class KeyMarks:
    def __cinit__(self):
        self._marks = []

    def __dealloc__(self):
        PyMem_Free(self._cells)

    cpdef int put(self, object key, object mark) except -1:
        cdef size_t hash = PyObject_Hash(key)
        cdef MarkCell* cell
        if 2 * self.count >= self._capacity:
            self._grow()
        cell = cell_for(self._cells, self._capacity, hash)
        if cell.mark == NULL or self._latest != <PyObject*>mark:
            self.count += 1
        if self._latest != <PyObject*>mark:
            self._marks.append(mark)
            self._latest = <PyObject*>mark
        cell.hash, cell.mark = hash, self._latest
        return 0

    cpdef object get(self, object key):
        cdef PyObject* mark = cell_for(self._cells, self._capacity, PyObject_Hash(key)).mark if self.count else NULL
        return None if mark == NULL else <object>mark

    cdef int _grow(self) except -1:
        cdef Py_ssize_t capacity = max(2 * self._capacity, <Py_ssize_t>CAPACITY_MIN), at
        cdef MarkCell* cells = <MarkCell*>PyMem_Calloc(capacity, sizeof(MarkCell))
        if cells == NULL:
            raise MemoryError
        for at in range(self._capacity):
            if self._cells[at].mark != NULL:
                cell_for(cells, capacity, self._cells[at].hash)[0] = self._cells[at]
        PyMem_Free(self._cells)
        self._cells, self._capacity = cells, capacity
        return 0

    cpdef clear(self):
        if not self.count:
            return
        if CAPACITY_MIN < self._capacity > min(self.count * KEPT_CELLS_PER_KEY, <Py_ssize_t>KEPT_CAPACITY_MAX):
            PyMem_Free(self._cells)
            self._cells, self._capacity = NULL, 0
        else:
            memset(self._cells, 0, self._capacity * sizeof(MarkCell))
        self.count, self._latest = 0, NULL
        drop_all(self._marks)

    cpdef Py_ssize_t size_bytes(self) noexcept:
        return self._capacity * sizeof(MarkCell) if self.count else 0
