from starling.cluster.search.aggregation.values cimport identity, size_of
