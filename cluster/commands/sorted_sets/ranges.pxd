cimport cython

from starling.cluster.commands.arguments cimport integer, score_range
from starling.cluster.commands.collections cimport report_removed
from starling.cluster.server.context cimport Context
from starling.cluster.store.values.ranges cimport ScoreRange
from starling.cluster.store.values.sorted_set cimport SortedSet


@cython.final
cdef class _RangeOptions:
    cdef public str by
    cdef public object reverse, offset, limit
    cdef public bint with_scores

    @cython.locals(pos=cython.Py_ssize_t)
    cpdef read(self, tuple options, bint takes_scores)
    cpdef object within(self, bytes low, bytes high)
    cpdef tuple find(self, SortedSet value, object within)


cdef tuple _find(SortedSet value, object within, bint reverse=*)
@cython.locals(value=SortedSet)
cdef object _range(Context ctx, object key, bytes low, bytes high, tuple options, _RangeOptions query)
