cimport cython

from starling.cluster.commands.bloom.access cimport existing, store_empty
from starling.cluster.commands.tokens cimport int64
from starling.cluster.server.context cimport Context
from starling.cluster.store.bloom.membership cimport locate
from starling.cluster.store.bloom.value_type cimport BloomFilter


@cython.locals(bloom=BloomFilter, iterator=cython.longlong, chunk=bytes)
cdef object _scan(Context ctx, bytes key, object text)
@cython.locals(bloom=BloomFilter, iterator=cython.longlong, start=Py_ssize_t, end=Py_ssize_t)
cdef object _load(Context ctx, bytes key, object text, bytes chunk)
