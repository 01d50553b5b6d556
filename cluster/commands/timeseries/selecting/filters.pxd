cimport cython

from starling.cluster.store.timeseries.label_index cimport LabelIndex


@cython.final
cdef class Filter:
    cdef readonly bytes name
    cdef readonly frozenset values
    cdef readonly bint is_wanted

    @cython.locals(at=Py_ssize_t)
    cpdef bint matches(self, tuple labels) except -1
    cpdef bint is_matcher(self) except -1


cdef frozenset _parse_values(bytes text)
@cython.locals(each=Filter, filters=list, has_matcher=bint)
cpdef list parse_filters(tuple texts)
@cython.locals(each=Filter)
cpdef bint matches_all(list filters, tuple labels) except -1
@cython.locals(each=Filter, keys=dict, best=list, postings=list, found=list, count=Py_ssize_t, best_count=Py_ssize_t)
cpdef list candidates(list filters, LabelIndex index)
