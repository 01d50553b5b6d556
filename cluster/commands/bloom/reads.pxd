cimport cython

from starling.cluster.commands.bloom.access cimport existing
from starling.cluster.commands.bloom.common cimport info_reply
from starling.cluster.server.context cimport Context
from starling.cluster.store.bloom.layout cimport header_of, layers_of
from starling.cluster.store.bloom.membership cimport contains, item_count, totals
from starling.cluster.store.bloom.value_type cimport BloomFilter

cdef Py_ssize_t _FILTER_BYTES, _LAYER_BYTES


cdef BloomFilter _filter_at(Context ctx, bytes key)
@cython.locals(bloom=BloomFilter)
cdef bint _exists(Context ctx, bytes key, bytes item) except -1
@cython.locals(bloom=BloomFilter, replies=list, at=Py_ssize_t)
cdef list _each_exists(Context ctx, bytes key, tuple items)
@cython.locals(bloom=BloomFilter)
cdef object _card(Context ctx, bytes key)
@cython.locals(size=Py_ssize_t, layers=Py_ssize_t, at=Py_ssize_t, values=list)
cdef object _info(Context ctx, bytes key, tuple args)
@cython.locals(lines=list)
cdef list _debug(Context ctx, bytes key)
