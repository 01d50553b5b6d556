from starling.cluster.commands.keys.generic cimport lookup_no_touch
from starling.cluster.server.context cimport Context
from starling.cluster.store.frequency cimport frequency, is_lfu_policy
from starling.cluster.store.key_entry cimport access_of, string_size, value_in


cdef object _frequency(Context ctx, bytes key)
cdef object _idle_seconds(Context ctx, bytes key)
cpdef object references(object value)
cpdef str encoding(Context ctx, object value)
