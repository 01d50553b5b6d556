# cython: boundscheck=False, wraparound=False
"""Cython version of reused_lists.py."""

from cpython.list cimport PyList_GET_ITEM, PyList_GET_SIZE
from cpython.ref cimport Py_DECREF, Py_XDECREF

cdef extern from "Python.h":
    ctypedef struct PyListObject:
        Py_ssize_t allocated
    void Py_SET_SIZE(PyListObject* items, Py_ssize_t size)

cdef enum:
    KEPT_ITEMS_MAX = 16  # Every idle client has a few such lists.


cdef inline bint is_short(list items) noexcept:
    return (<PyListObject*>items).allocated <= KEPT_ITEMS_MAX


cdef inline object popped(list items):
    item = items[len(items) - 1]
    Py_SET_SIZE(<PyListObject*>items, len(items) - 1)
    Py_DECREF(item)  # This was the list's reference.
    return item


cdef inline int empty(list items) except -1:
    cdef Py_ssize_t last
    if len(items) and not is_short(items):
        del items[:]
    while PyList_GET_SIZE(items):
        last = PyList_GET_SIZE(items) - 1
        Py_SET_SIZE(<PyListObject*>items, last)
        Py_XDECREF(PyList_GET_ITEM(items, last))
    return 0


cpdef drop_all(list items):
    empty(items)


cpdef drop_first(list items, Py_ssize_t count):
    if count >= len(items):
        empty(items)
    elif count:
        del items[:count]


cpdef object take_last(list items):
    return popped(items) if len(items) and is_short(items) else items.pop()


cpdef bint holds(list items, object item) except -1:
    for each in items:
        if each is item:
            return True
    return False
