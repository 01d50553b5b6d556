from starling.cluster.server.context cimport Context


cpdef tuple with_settings(Context ctx, tuple args)
