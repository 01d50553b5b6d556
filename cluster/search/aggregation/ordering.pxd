from starling.cluster.search.aggregation.values cimport order_of, size_of
