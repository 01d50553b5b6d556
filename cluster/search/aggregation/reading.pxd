from starling.cluster.search.aggregation.values cimport to_number
