cimport cython

from starling.cluster.commands.bloom.common cimport is_client, zeroed
from starling.cluster.commands.cuckoo.reads cimport existing, table_in
from starling.cluster.commands.new_values cimport create_key
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.cuckoo.table cimport Table
from starling.cluster.store.cuckoo.value_type cimport CuckooFilter

cdef long long _CAPACITY
cdef int _LAYERS_TO_ADD, _ADDED, _PRESENT, _FULL


cpdef object cf_add(Context ctx, bytes key, bytes item)
cpdef object cf_addnx(Context ctx, bytes key, bytes item)
cpdef object cf_del(Context ctx, bytes key, bytes item)
cpdef object cf_compact(Context ctx, bytes key)
cdef object _reserve(Context ctx, bytes key, object capacity_text, tuple args)
cdef Table _to_shrink(Context ctx, bytes key, str message)
@cython.locals(at=Py_ssize_t)
cdef object _option(tuple args, bytes name, object default, object low, object high)
cdef object _power_of_two(object least)
cdef Table _create(Context ctx, bytes key, object capacity, object bucket_size, object iterations, object expansion)
@cython.locals(cuckoo=CuckooFilter, table=Table)
cdef Table _to_fill(Context ctx, bytes key, long long capacity, bint creates)
cdef int _add(Context ctx, Table table, bytes item, bint if_absent) except -2
@cython.locals(outcome=int)
cdef object _add_one(Context ctx, bytes key, bytes item, bint if_absent)
@cython.locals(capacity=cython.longlong, creates=bint, at=Py_ssize_t)
cdef object _insert(Context ctx, bytes key, tuple args, bint if_absent)
@cython.locals(replies=list, added=Py_ssize_t, end=Py_ssize_t, at=Py_ssize_t, outcome=int)
cdef object _add_all(Context ctx, bytes key, Table table, tuple args, Py_ssize_t first, bint if_absent)
