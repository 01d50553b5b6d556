cimport cython

ctypedef long long int64

@cython.locals(total=int64, previous=int64, usec=int64, calls=int64, is_sorted=cython.bint)
cdef int64 _sort(dict durations) except -1
@cython.locals(total=int64, left=int64, usec=int64, calls=int64, percent=double)
cpdef list percentiles_usec(dict durations, object percents)
cdef int _shift(object value_ns) except -1
cdef int64 _lowest_ns(int64 value_ns) except -1
cdef int64 _highest_ns(int64 value_ns) except -1
