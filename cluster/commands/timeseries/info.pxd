cimport cython

from starling.cluster.commands.timeseries.access cimport existing, find
from starling.cluster.commands.timeseries.compaction cimport source_of, visible_rules
from starling.cluster.server.context cimport Context
from starling.cluster.store.timeseries.rules cimport Rule
from starling.cluster.store.timeseries.series cimport Series

cdef list _TITLES, _ENCODINGS, _POLICIES, _AGGREGATORS


@cython.locals(series=Series, is_resp3=bint, rule=Rule, values=list, rules=object)
cdef object _info(Context ctx, bytes key, tuple args)
@cython.locals(flat=list)
cdef object _titled(list titles, list values)
