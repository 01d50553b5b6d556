ctypedef const unsigned int[::1] Ids

cdef object BitMap
cdef Py_ssize_t _PAIRWISE_MAX

cpdef bitmap_of(ids)
cpdef united(list parts)
