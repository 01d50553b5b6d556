from starling.cluster.commands.search.access cimport find_index, run_query
from starling.cluster.commands.search.settings cimport with_settings
from starling.cluster.server.context cimport Context


cdef object _search(Context ctx, object name, object query, tuple args)
cdef object _tag_values(Context ctx, object name, object field)
