cimport cython

from starling.cluster.commands.arguments cimport float64
from starling.cluster.commands.new_values cimport create_key
from starling.cluster.commands.timeseries.access cimport argument, existing, find, stored
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.timeseries.series cimport Series, TimeSeries

cdef dict _POLICY_CODES


cdef object _create(Context ctx, bytes key, tuple args)
@cython.locals(wanted=Series, series=Series)
cdef object _alter(Context ctx, bytes key, tuple args)
@cython.locals(series=Series, at=Py_ssize_t, size=cython.longlong)
cpdef Series parse_settings(Context ctx, bytes key, tuple args)
@cython.locals(at=Py_ssize_t, value=bytes)
cdef tuple _labels(tuple labels)
@cython.locals(at=Py_ssize_t)
cpdef int parse_policy(tuple args, bytes keyword) except -1
