cimport cython

from starling.cluster.commands.tokens cimport is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.key_entry cimport KeyEntry, value_in
from starling.cluster.store.timeseries.series cimport Series, TimeSeries


@cython.locals(series=Series)
cpdef Series existing(Context ctx, bytes key, bint writes)
@cython.locals(entry=KeyEntry)
cpdef object stored(Context ctx, bytes key)
@cython.locals(wrapper=TimeSeries)
cpdef Series series_in(object value)
@cython.locals(at=Py_ssize_t)
cpdef Py_ssize_t find(tuple args, bytes keyword, Py_ssize_t start=*) except -1
cpdef object argument(tuple args, Py_ssize_t at)
