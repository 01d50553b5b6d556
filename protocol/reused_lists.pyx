# cython: boundscheck=False, wraparound=False
"""Cython version of reused_lists.py."""

from cpython.ref cimport Py_DECREF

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


cpdef drop_all(list items):
    if len(items) and not is_short(items):
        del items[:]
    while items:
        popped(items)


cpdef drop_first(list items, Py_ssize_t count):
    if count >= len(items):
        drop_all(items)
    elif count:
        del items[:count]


cpdef object take_last(list items):
    return popped(items) if len(items) and is_short(items) else items.pop()


cpdef bint holds(list items, object item) except -1:
    for each in items:
        if each is item:
            return True
    return False
