# cython: boundscheck=False, wraparound=False
"""The Cython version of invoke.py. It uses vectorcall, so no list or tuple is built for the arguments."""

from cpython.list cimport PyList_GET_ITEM, PyList_GET_SIZE
from cpython.object cimport PyObject

cdef extern from "Python.h":
    object PyObject_Vectorcall(object function, PyObject** arguments, size_t count, PyObject* names)
    size_t PY_VECTORCALL_ARGUMENTS_OFFSET
    PyObject* list_item "PyList_GET_ITEM" (list items, Py_ssize_t index)

cdef enum:
    STACK_ARGUMENTS_MAX = 16


cpdef object invoke(object handler, object context, list argv, int first):
    cdef PyObject* arguments[STACK_ARGUMENTS_MAX + 2]
    cdef Py_ssize_t count = PyList_GET_SIZE(argv) - first, index
    if not 0 <= count <= STACK_ARGUMENTS_MAX:
        return handler(context, *argv[first:])
    arguments[1] = <PyObject*>context
    for index in range(count):
        arguments[index + 2] = list_item(argv, first + index)
    return PyObject_Vectorcall(handler, arguments + 1, (count + 1) | PY_VECTORCALL_ARGUMENTS_OFFSET, NULL)
