cimport cython

from starling.cluster.search.bitmaps cimport bitmap_of, united

cdef Py_ssize_t _MAX_ARRAY_IDS, _ARRAY_BYTES, _BITMAP_BYTES
cdef object BitMap, array, _packed, _unpacked


@cython.final
cdef class Postings:
    cdef public dict by_word
    cdef tuple _converted
    cdef long long _bytes
    cdef readonly long long records, bitmap_bytes

    cpdef add(self, object word, object id_)
    cdef _replace(self, object word, object ids)
    cdef _count(self, object ids, int sign)
    cpdef get(self, object word)
    cpdef bint has_any(self, object word, object among) except -1
    cpdef any_of(self, list words)
    cpdef bint sweep(self, object word, object dead) except -1


cdef _bitmap(object ids)
