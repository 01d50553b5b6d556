cimport cython

from starling.cluster.commands.links cimport is_apart, linked_value
from starling.cluster.commands.timeseries.access cimport existing, series_in
from starling.cluster.commands.timeseries.queries cimport parse_aggregator, parse_duration
from starling.cluster.commands.tokens cimport int64, int64_between, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.server.shard_log cimport ShardLog
from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.aggregators cimport Aggregate
from starling.cluster.store.timeseries.reader cimport Reader
from starling.cluster.store.timeseries.rules cimport Rule
from starling.cluster.store.timeseries.series cimport Series
from starling.protocol.doubles cimport format_double
from starling.protocol.keyslot cimport key_slot

cdef int _LAST
cdef object _PRIMARY


@cython.locals(series=Series, destination=Series, is_client=bint)
cdef object _create_rule(Context ctx, bytes key, bytes other, tuple args)
@cython.locals(series=Series, rule=Rule)
cpdef object ts_deleterule(Context ctx, bytes key, bytes other)
cdef bint _is_client(Context ctx) except -1
@cython.locals(source=Series)
cpdef Series source_of(Context ctx, Series series)
@cython.locals(found=Series)
cdef Series _destination(Context ctx, Series series, Rule rule)
@cython.locals(rule=Rule)
cpdef list visible_rules(Context ctx, Series series)
@cython.locals(key=bytes, log=ShardLog, rule=Rule)
cpdef check_rules(Context ctx, Series series)
@cython.locals(commands=list, row=bytearray, is_new=bint, rule=Rule, start=cython.longlong)
cpdef list compact_sample(Context ctx, Series series, long long time, double value, bytearray old)
cdef bint _keeps_cut_bucket(Context ctx, Series series, Rule rule, long long time, bytearray old) except -1
@cython.locals(reader=Reader, continues=bint)
cdef _open_first(Context ctx, Series series, Rule rule, long long time, bytearray row, list commands)
@cython.locals(destination=Series)
cdef bint _is_written(Context ctx, Series series, Rule rule, long long start) except -1
@cython.locals(commands=list, rule=Rule)
cpdef list compact_deletion(Context ctx, Series series, long long first, long long last)
@cython.locals(reader=Reader, starts=set, before=cython.longlong, time=cython.longlong, start=cython.longlong)
cdef _recompute(Context ctx, Series series, Rule rule, long long first, long long last, list commands)
@cython.locals(aggregate=Aggregate)
cdef _recompute_bucket(Context ctx, Series series, Rule rule, Reader reader, long long start, list commands)
@cython.locals(destination=Series)
cdef _write(Context ctx, Series series, Rule rule, long long time, double value, list commands)
@cython.locals(destination=Series)
cdef _erase(Context ctx, Series series, Rule rule, long long first, long long last, list commands)
