cimport cython

from starling.cluster.commands.timeseries.access cimport existing
from starling.cluster.commands.timeseries.compaction cimport source_of
from starling.cluster.commands.timeseries.queries cimport parse_query
from starling.cluster.commands.timeseries.replies cimport add_rows, add_sample
from starling.cluster.commands.tokens cimport is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.buckets cimport aggregated
from starling.cluster.store.timeseries.reader cimport Query, Reader
from starling.cluster.store.timeseries.rules cimport Rule
from starling.cluster.store.timeseries.samples cimport Samples, time_at, value_at
from starling.cluster.store.timeseries.series cimport Series
from starling.protocol.resp.builder cimport ReplyBuilder

cdef long long _EMPTY_VALUES_MAX


@cython.locals(series=Series, out=ReplyBuilder)
cdef object _get(Context ctx, bytes key, tuple args)
@cython.locals(series=Series, query=Query, out=ReplyBuilder)
cdef object _range(Context ctx, bytes key, tuple args, bint reverse)
@cython.locals(row=bytearray)
cpdef bytearray last_sample(Context ctx, Series series, bint latest)
@cython.locals(row=bytearray, source=Series, rule=Rule)
cdef bytearray _open_bucket(Context ctx, Series series)
@cython.locals(samples=Samples, row=bytearray, reader=Reader)
cpdef bytearray select(Context ctx, Series series, Query query)
