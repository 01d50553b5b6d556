from starling.cluster.server.context cimport Context


cpdef object report_removed(Context ctx, object key, bytes event, long long count, object value)
