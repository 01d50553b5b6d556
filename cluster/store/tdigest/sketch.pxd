cimport cython

from starling.cluster.store.tdigest.doubles cimport DoubleArray
from starling.cluster.store.tdigest.sorting cimport sort_nodes

cdef double _EXACT_WEIGHT


@cython.final
@cython.no_gc
cdef class Sketch(DoubleArray):
    cdef readonly long long compression
    cdef public unsigned long long compressions
    cdef readonly Py_ssize_t count, room
    cdef readonly double weight
    cdef Py_ssize_t _sorted, _centroids, _lazy_nodes

    cpdef clear(self)
    @cython.locals(other=Sketch)
    cpdef Sketch copy(self)
    cpdef Py_ssize_t capacity(self) noexcept
    cpdef Py_ssize_t room_for(self, Py_ssize_t added) noexcept
    cpdef Py_ssize_t bytes_for(self, Py_ssize_t room) noexcept
    cdef Py_ssize_t _centroids_max(self) noexcept
    @cython.locals(grown=DoubleArray, nodes=cython.p_double, old=cython.p_double, at=Py_ssize_t)
    cpdef resize(self, Py_ssize_t room)
    cdef int add(self, double mean, double weight) except -1
    @cython.locals(node=cython.p_double)
    cdef void append(self, double mean, double weight) noexcept
    @cython.locals(count=Py_ssize_t, before=double, centroids=cython.p_double, at=Py_ssize_t)
    cdef absorb(self, Sketch other)
    @cython.locals(count=Py_ssize_t, before=double, nodes=cython.p_double, centroids=cython.p_double, at=Py_ssize_t)
    cdef compress(self)
    @cython.locals(nodes=cython.p_double, at=Py_ssize_t)
    cdef int finish_write(self) except -1
    cpdef bytearray packed(self)
    cdef double extreme(self, bint is_largest) except? -1
    cdef double* centroids(self) noexcept
    @cython.locals(centroids=cython.p_double, first=Py_ssize_t, last=Py_ssize_t)
    cdef double mean(self, Py_ssize_t at) noexcept
    @cython.locals(nodes=cython.p_double, centroids=cython.p_double, first=Py_ssize_t, last=Py_ssize_t, at=Py_ssize_t)
    cdef void _store_means(self) noexcept
    @cython.locals(scale=double)
    cdef Py_ssize_t centroid_count(self) except -1
    cdef double* _nodes(self) except? NULL
    @cython.locals(
        nodes=cython.p_double, centroids=cython.p_double, total=double, last=Py_ssize_t, count_max=Py_ssize_t,
        at=Py_ssize_t, count=Py_ssize_t, before=double, weight=double, limit=double, grown=double,
    )
    cdef bint _combine(self, double scale) except -1


cdef double _spread(double quantile) noexcept
@cython.locals(mean=double, total=double, at=Py_ssize_t, high=double, weight=double, moved=double)
cdef double _mean_of(double* nodes, Py_ssize_t first, Py_ssize_t last) noexcept
cpdef double between(double low, double high, double share) noexcept
