cimport cython

ctypedef const unsigned int[::1] Ids
ctypedef double[::1] Numbers

cdef object BitMap
cdef Py_ssize_t _PAIRWISE_MAX

cpdef bitmap_of(ids)
cpdef united(list parts)
cpdef block_of(ids, Py_ssize_t start, Py_ssize_t size)
@cython.locals(total=double, at=size_t)
cpdef double sum_at(Numbers numbers, Ids ids) except? -1
@cython.locals(first=cython.uint, at=size_t)
cpdef first_by_key(list keys, const unsigned long long[::1] ranks, Ids ids)
