from starling.cluster.commands.allocations cimport check_allocation
from starling.cluster.server.context cimport Context
from starling.cluster.store.bloom.layout cimport allocate
from starling.cluster.store.bloom.value_type cimport BloomFilter

cpdef BloomFilter existing(Context ctx, bytes key)
cpdef BloomFilter store_empty(Context ctx, bytes key, tuple plan)
