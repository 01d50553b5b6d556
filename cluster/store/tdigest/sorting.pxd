cimport cython

from starling.cluster.store.tdigest.doubles cimport DoubleArray


@cython.locals(scratch=DoubleArray, nodes=cython.p_double, spare=cython.p_double)
cpdef int sort_nodes(DoubleArray array, Py_ssize_t middle, Py_ssize_t end) except -1
@cython.locals(middle=Py_ssize_t)
cdef int _sort(double* nodes, double* spare, Py_ssize_t start, Py_ssize_t end) except -1
@cython.locals(right=Py_ssize_t, at=Py_ssize_t, mean=double)
cdef void _merge(double* nodes, double* spare, Py_ssize_t start, Py_ssize_t middle, Py_ssize_t end) noexcept
