cimport cython

from starling.cluster.commands.arguments cimport float64
from starling.cluster.commands.new_values cimport create_key
from starling.cluster.commands.timeseries.access cimport argument, existing, find, series_in, stored
from starling.cluster.commands.timeseries.compaction cimport (
    check_rules, compact_deletion, compact_sample, source_of, visible_rules,
)
from starling.cluster.commands.timeseries.queries cimport parse_end, parse_start
from starling.cluster.commands.timeseries.settings cimport parse_policy, parse_settings
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.timeseries.rules cimport Rule
from starling.cluster.store.timeseries.series cimport Series, TimeSeries
from starling.protocol.doubles cimport parse_decimal

ctypedef const unsigned char* _Bytes
cdef int _LAST
cdef object _PRIMARY
cdef double _INFINITY, _NAN


@cython.locals(value=double)
cdef double _parse_value(Context ctx, bytes text) except? -1
@cython.locals(characters=_Bytes, size=Py_ssize_t, first=Py_ssize_t, at=Py_ssize_t)
cdef bint _is_plain(bytes text) except -1
@cython.locals(time=cython.longlong)
cdef long long _parse_time(Context ctx, bytes text) except -1
cdef bint _is_ignored(Context ctx, Series series, long long time, double value, int policy) except -1
@cython.locals(is_late=bint, old=bytearray, commands=list)
cdef list _store(Context ctx, Series series, long long time, double value, int policy, bytes event)
cdef _propagate(Context ctx, list request, list commands)
@cython.locals(value=double, time=cython.longlong, policy=int, series=Series, commands=list, request=list, found=object)
cdef object _add(Context ctx, bytes key, bytes time_text, bytes value_text, tuple args)
@cython.locals(
    targets=list, replies=list, commands=list, batch=list, propagates=bint, at=Py_ssize_t, series=Series, value=double,
    time=cython.longlong, compacted=list,
)
cdef list _add_all(Context ctx, tuple args)
@cython.locals(targets=list, series=Series, key=bytes, at=Py_ssize_t)
cdef list _targets(Context ctx, tuple args)
@cython.locals(
    is_missing=bint, series=Series, value=double, at=Py_ssize_t, time_text=bytes, time=cython.longlong, commands=list,
    request=list,
)
cdef object _increase(Context ctx, bytes key, bytes text, tuple args, double sign, bytes event)
@cython.locals(
    start=cython.longlong, end=cython.longlong, series=Series, first=cython.longlong, last=cython.longlong,
    count=cython.longlong,
)
cpdef object ts_del(Context ctx, bytes key, bytes start_text, bytes end_text)
@cython.locals(rule=Rule)
cdef _check_deletion(Context ctx, Series series, long long start)
