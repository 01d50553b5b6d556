cimport cython

from starling.cluster.commands.arguments cimport float64
from starling.cluster.commands.timeseries.access cimport argument, find
from starling.cluster.commands.tokens cimport int64, int64_between
from starling.cluster.server.context cimport Context
from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.reader cimport Query


cpdef long long parse_start(bytes text) except -1
cpdef long long parse_end(bytes text) except -1
cpdef int parse_aggregator(bytes name) except -1
cpdef long long parse_duration(bytes text) except -1
@cython.locals(query=Query, aggregation=Py_ssize_t, at=Py_ssize_t)
cpdef Query parse_query(Context ctx, tuple args, bint reverse)
@cython.locals(names=list, at=Py_ssize_t)
cdef _parse_aggregation(Context ctx, Query query, tuple args, Py_ssize_t first)
@cython.locals(name=bytes, is_start=bint, is_end=bint, time=cython.longlong)
cdef long long _alignment(Context ctx, Query query, tuple args, Py_ssize_t at) except -1
@cython.locals(found=set, at=Py_ssize_t)
cdef list _timestamps(tuple args, Py_ssize_t first)
