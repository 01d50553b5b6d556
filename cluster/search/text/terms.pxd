cimport cython

from starling.cluster.search.bitmaps cimport bitmap_of, united

cdef Py_ssize_t _MAX_ARRAY_IDS, _WORD_BYTES, _ARRAY_BYTES, _BITMAP_BYTES
cdef object BitMap, array, _packed


@cython.final
cdef class Terms:
    cdef dict _postings
    cdef object _sorted, _expanded
    cdef long long _bytes, _bitmap_bytes, _additions
    cdef readonly long long records

    cpdef add(self, object word, object id_)
    cdef _replace(self, object word, object ids)
    cdef _count(self, object ids, int sign)
    cpdef postings(self, object word)
    cdef bint _survives(self, object word, object dead) except -1
