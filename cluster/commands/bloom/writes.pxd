cimport cython

from starling.cluster.commands.allocations cimport allocation_refusal, check_allocation
from starling.cluster.commands.arguments cimport float64
from starling.cluster.commands.bloom.access cimport store_empty
from starling.cluster.commands.bloom.common cimport is_client
from starling.cluster.commands.tokens cimport int64, is_option
from starling.cluster.server.context cimport Context
from starling.cluster.store.bloom.membership cimport add, contains, item_count, totals
from starling.cluster.store.bloom.value_type cimport BloomFilter

cdef double _ERROR_RATE
cdef long long _CAPACITY, _EXPANSION, _EXPANSION_MAX


@cython.locals(error_rate=double, capacity=cython.longlong, expansion=cython.longlong, names=list, scales=bint)
cdef object _reserve(Context ctx, bytes key, object rate_text, object capacity_text, tuple args)
@cython.locals(
    error_rate=double, capacity=cython.longlong, expansion=cython.longlong, scales=bint, creates=bint,
    at=Py_ssize_t, name=bytes, bloom=BloomFilter,
)
cdef object _insert(Context ctx, bytes key, tuple args)
cdef BloomFilter _create(Context ctx, bytes key, double error_rate, object capacity, object expansion, bint scales)
@cython.locals(bloom=BloomFilter)
cdef BloomFilter _found_or_default(Context ctx, bytes key)
cdef object _add_one(Context ctx, bytes key, bytes item)
@cython.locals(replies=list, added=cython.longlong, at=Py_ssize_t)
cdef object _add_all(Context ctx, bytes key, BloomFilter bloom, tuple args, Py_ssize_t first)
cdef _check_growth(Context ctx, BloomFilter bloom, tuple items, object count)
@cython.locals(outcome=int)
cdef object _add(Context ctx, BloomFilter bloom, bytes item)
