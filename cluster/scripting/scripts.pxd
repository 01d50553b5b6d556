cimport cython


@cython.final
cdef class CachedScript:
    cdef readonly bytes name, text
    cdef readonly object script
    cdef readonly frozenset flags


@cython.final
cdef class Scripts:
    cdef object _runtime, _evictable
    cdef dict _by_name, _by_text
    cdef CachedScript _last

    cpdef touch(self, CachedScript script)
    cpdef CachedScript find_by_source(self, object text)
    cpdef CachedScript find(self, object name)
