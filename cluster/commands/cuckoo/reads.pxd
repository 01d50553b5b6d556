cimport cython

from starling.cluster.commands.bloom.common cimport info_reply
from starling.cluster.server.context cimport Context
from starling.cluster.store.cuckoo.table cimport Table
from starling.cluster.store.cuckoo.value_type cimport CuckooFilter, header_of

cdef Py_ssize_t _FILTER_BYTES, _LAYER_BYTES


@cython.locals(table=Table)
cpdef object cf_exists(Context ctx, bytes key, bytes item)
@cython.locals(table=Table)
cpdef object cf_count(Context ctx, bytes key, bytes item)
@cython.locals(table=Table)
cpdef object cf_info(Context ctx, bytes key)
cpdef object cf_debug(Context ctx, bytes key)
@cython.locals(table=Table, replies=list, at=Py_ssize_t)
cdef object _mexists(Context ctx, bytes key, tuple items)
cpdef Table table_in(object value)
cpdef Table existing(CuckooFilter cuckoo)
