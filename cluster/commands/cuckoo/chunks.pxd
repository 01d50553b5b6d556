cimport cython

from starling.cluster.commands.bloom.common cimport zeroed
from starling.cluster.commands.cuckoo.reads cimport existing
from starling.cluster.commands.new_values cimport create_key
from starling.cluster.commands.tokens cimport int64
from starling.cluster.server.context cimport Context
from starling.cluster.store.cuckoo.table cimport Table
from starling.cluster.store.cuckoo.value_type cimport CuckooFilter, header_of

cdef Py_ssize_t _CHUNK_BYTES


@cython.locals(iterator=cython.longlong, table=Table, start=Py_ssize_t, end=Py_ssize_t, layer=bytearray)
cpdef object cf_scandump(Context ctx, bytes key, object text)
@cython.locals(iterator=cython.longlong, cuckoo=CuckooFilter)
cpdef object cf_loadchunk(Context ctx, bytes key, object text, bytes chunk)
cdef _create(Context ctx, bytes key, bytes chunk)
@cython.locals(start=Py_ssize_t, layer=bytearray)
cdef _write(list layers, long long iterator, bytes chunk)
