cimport cython


@cython.final
cdef class LabelIndex:
    cdef readonly dict labels, watchers
    cdef dict _postings

    @cython.locals(old=tuple, new=tuple, at=Py_ssize_t)
    cpdef update(self, bytes key, object value)
    @cython.locals(values=dict)
    cdef _add(self, bytes key, object name, object value)
    @cython.locals(values=dict)
    cdef _remove(self, bytes key, object name, object value)
    @cython.locals(values=dict)
    cpdef dict keys_with(self, object name, object value)


@cython.locals(size=Py_ssize_t)
cdef _delete(dict table, object key)
