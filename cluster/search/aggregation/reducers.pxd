from starling.cluster.search.aggregation.values cimport size_of, to_number
