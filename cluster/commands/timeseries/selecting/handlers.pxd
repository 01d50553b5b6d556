cimport cython

from starling.cluster.commands.timeseries.selecting.answering cimport Writer
from starling.cluster.commands.timeseries.selecting.collecting cimport Collector
from starling.cluster.commands.timeseries.selecting.request cimport Request, parse_keys, parse_last, parse_ranges
from starling.cluster.search.budget cimport Budget
from starling.cluster.server.context cimport Context
from starling.cluster.server.server cimport Server
from starling.protocol.resp.builder cimport ReplyBuilder


@cython.locals(server=Server, budget=Budget)
cdef object _answer(Context ctx, Request request)
@cython.locals(collector=Collector, writer=Writer, out=ReplyBuilder, is_collected=bint, is_written=bint)
cdef object _answer_here(Context ctx, Request request, Budget budget)
cdef object _run(Context ctx, object steps, Budget budget)
