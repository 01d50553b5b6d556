cimport cython

from starling.cluster.search.query.options cimport QueryOptions

cdef object _TOKEN, _LEGACY_TOKEN
cdef dict _PUNCTUATION

cpdef bytes unescaped(bytes text)


@cython.final
@cython.no_gc
cdef class Tokens:
    cdef Py_ssize_t _bytes, _count, at
    cdef list _kinds, _matches
    cdef QueryOptions _options
    cdef bint is_legacy
    cdef str kind

    cdef _charge(self, Py_ssize_t size_bytes, Py_ssize_t count)
    cdef note(self, object part, object name, object value)
    cdef bytes peek(self)
    cdef str kind_after(self, Py_ssize_t count)
    cdef bint skip(self, str kind) except -1
    cdef object take(self, str kind)
    cdef bytes name(self)
    cdef bytes value(self)
    cdef list pieces(self)
    cdef object tag(self)
    cdef bytes _resolved(self, bytes text)
    cdef bytes _param(self, bytes text)
