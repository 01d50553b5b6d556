cimport cython

from starling.cluster.server.client_info cimport ClientCounts
from starling.cluster.server.context cimport Context
from starling.cluster.server.event_loop cimport LoopStatistics
from starling.cluster.server.info_text cimport InfoText, fixed
from starling.cluster.server.latency cimport percentiles_usec
from starling.cluster.server.overhead cimport Overhead
from starling.cluster.spec.command cimport CommandStats
from starling.cluster.store.keyspace cimport Keyspace

ctypedef long long int64

@cython.locals(hosted=dict, now_ms=int64, up_s=int64)
cdef _server(Context ctx, InfoText out)
cdef _listeners(InfoText out, object options)
cdef _tcp_port(Context ctx)
@cython.locals(hosted=dict, counts=ClientCounts)
cdef _clients(Context ctx, InfoText out)
@cython.locals(value=double, unit=str)
cpdef str human(object count)
cdef str _ratio(double part, double whole)
@cython.locals(fields=dict)
cdef _scripts(Context ctx, InfoText out)
@cython.locals(
    hosted=dict, overheads=Overhead, used=int64, peak=int64, active=int64, rss=int64, total=int64,
    dataset=int64,
)
cdef _memory(Context ctx, InfoText out, object usage)
@cython.locals(hosted=dict, name=str)
cdef _persistence(Context ctx, InfoText out)
@cython.locals(
    hosted=dict, loop=LoopStatistics, database=Keyspace, expired=int64, hits=int64, misses=int64,
    local_expiries=int64,
)
cdef _stats(Context ctx, InfoText out, object usage)
cdef _replication(Context ctx, InfoText out)
cdef _cpu(Context _ctx, InfoText out, object usage)
@cython.locals(stats=CommandStats, usec=double)
cdef _commandstats(Context ctx, InfoText out)
@cython.locals(stats=CommandStats, found=list, labels=list)
cdef _latencystats(Context ctx, InfoText out)
cdef _modules(Context ctx, InfoText out)
cdef _search(Context ctx, InfoText out)
cdef _errorstats(Context ctx, InfoText out)
cdef _cluster(Context ctx, InfoText out)
@cython.locals(database=Keyspace)
cdef _keyspace(Context ctx, InfoText out)
cdef _debug(Context ctx, InfoText out)
@cython.locals(out=InfoText)
cdef bytes _text(Context ctx, object selected)
