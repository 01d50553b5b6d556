cimport cython

from starling.cluster.commands.overwrites cimport overwritten_type
from starling.cluster.commands.tokens cimport is_option
from starling.cluster.server.context cimport Context
from starling.cluster.server.selection cimport database, database_index
from starling.cluster.store.key_entry cimport KeyEntry, expiry_of, string_size, value_in
from starling.cluster.store.keyspace cimport Keyspace
from starling.cluster.store.values.types cimport type_name

cdef dict _TYPE_REPLIES


cpdef KeyEntry lookup_no_touch(Context ctx, bytes key, bint notifies=*)
cpdef bytes type_of(KeyEntry entry)
@cython.locals(removed=Py_ssize_t)
cdef object _delete(Context ctx, tuple keys)
@cython.locals(found=Py_ssize_t)
cdef object _count_existing(Context ctx, tuple keys, bint touches)
cdef object _renamenx(Context ctx, bytes key, bytes new)
cdef KeyEntry _source(Context ctx, bytes key)
cdef _put_moved(Keyspace target, bytes key, KeyEntry entry)
cpdef put_new(Keyspace target, bytes key, object value, long long expire_ms)
cdef _rename(Context ctx, bytes key, KeyEntry entry, bytes new)
@cython.locals(target=Keyspace, replace=cython.bint)
cdef object _copy(Context ctx, bytes key, bytes new, tuple args)
cdef tuple _copy_options(Context ctx, tuple args)
cdef object _duplicate(object value)
cdef object _move(Context ctx, bytes key, object index)
