cimport cython

from starling.cluster.store.tdigest.sketch cimport Sketch, between


@cython.locals(
    low=Py_ssize_t, high=Py_ssize_t, middle=Py_ssize_t, centroids=cython.p_double, index=double, left=double,
    right=double, past=double, ahead=double, value=double,
)
cpdef double quantile(Sketch sketch, double fraction) except? -1
@cython.locals(
    count=Py_ssize_t, low=Py_ssize_t, high=Py_ssize_t, centroids=cython.p_double, total=double, equal=double,
    start=double, spread=double, left=double, right=double, part=double,
)
cpdef double cdf(Sketch sketch, double value) except? -1
@cython.locals(count=Py_ssize_t, total=double, start=double, end=double, mean=double)
cpdef double trimmed_mean(Sketch sketch, double low_cut, double high_cut) except? -1
@cython.locals(centroids=cython.p_double, summed=double, weight=double, at=Py_ssize_t, before=double, part=double)
cdef double _mean(Sketch sketch, Py_ssize_t count, double start, double end, double scale) except? -1
@cython.locals(low=Py_ssize_t, middle=Py_ssize_t, mean=double)
cdef Py_ssize_t _count_below(Sketch sketch, Py_ssize_t count, double value, bint or_equal) noexcept
cdef double _before(double* centroids, Py_ssize_t at) noexcept
cdef double _center(double* centroids, Py_ssize_t at) noexcept
cdef double _unspread(double* centroids, Py_ssize_t at) noexcept
cdef bint _is_finite(double value) noexcept
