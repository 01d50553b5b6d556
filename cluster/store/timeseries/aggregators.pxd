cimport cython

from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.words cimport Doubles, Integers

cdef int _MIN, _MAX, _SUM, _AVG, _COUNT, _FIRST, _LAST, _RANGE, _STD_P, _STD_S, _VAR_S, _TWA, _COUNT_NAN, _COUNT_ALL
cdef double _INFINITY, _NAN


@cython.locals(offset=cython.longlong)
cpdef long long bucket_start(long long time, long long duration, long long alignment) noexcept
cpdef long long bucket_end(long long start, long long duration) noexcept


@cython.final
cdef class Aggregate:
    cdef public int code
    cdef public bint has_overflowed
    # GCC updates neighbors as one vector. That speeds up the variance, but must not pair `value` with `total`.
    cdef public double total, squares, shifted_total, shifted_squares, low, high, value
    cdef public long long count, began, time

    cpdef void open(self, long long start) noexcept
    @cython.locals(values=Doubles, code=int)
    cpdef void add(self, bytearray rows, Py_ssize_t first, Py_ssize_t end) noexcept
    @cython.locals(total=double, count=cython.longlong, at=Py_ssize_t, value=double)
    cdef void _add_sums(self, Doubles values, Py_ssize_t first, Py_ssize_t end) noexcept
    @cython.locals(low=double, high=double, count=cython.longlong, at=Py_ssize_t, value=double)
    cdef void _add_extremes(self, Doubles values, Py_ssize_t first, Py_ssize_t end) noexcept
    @cython.locals(size=Py_ssize_t, count=Py_ssize_t, at=Py_ssize_t, step=Py_ssize_t)
    cdef void _add_counts(self, Doubles values, Py_ssize_t first, Py_ssize_t end) noexcept
    @cython.locals(
        total=double, squares=double, count=cython.longlong, origin=double, shifted_total=double,
        shifted_squares=double, at=Py_ssize_t, value=double,
    )
    cdef void _add_squares(self, Doubles values, Py_ssize_t first, Py_ssize_t end) noexcept
    @cython.locals(total=double, count=cython.longlong, time=cython.longlong, previous=double, at=Py_ssize_t, value=double)
    cdef void _add_areas(self, Integers times, Doubles values, Py_ssize_t first, Py_ssize_t end) noexcept
    cdef double _line(self, long long time, long long next_time, double next_value) noexcept
    @cython.locals(code=int, count=cython.longlong)
    cpdef double result(self, long long end, long long next_time, double next_value) except? -1
    @cython.locals(total=double, ended=cython.longlong, at_end=double)
    cdef double _weighted_mean(self, long long end, long long next_time, double next_value) noexcept
    cpdef bint is_imprecise(self) noexcept
    @cython.locals(total=double, squares=double, deviations=double, variance=double)
    cpdef double spread(self, bint shifts) except? -1


cdef double _deviations(double total, double squares, long long count) noexcept
