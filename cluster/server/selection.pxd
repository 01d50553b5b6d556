from starling.cluster.server.context cimport Context
from starling.cluster.store.keyspace cimport Keyspace


cpdef object database_index(object text, str message=*)
cpdef Keyspace database(Context ctx, object index)
