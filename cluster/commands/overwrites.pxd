cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.store.keyspace cimport Keyspace


@cython.locals(wanted=str)
cpdef object overwritten_type(Context ctx, Keyspace database, bytes key)
cpdef overwrite(Context ctx, bytes key, object value, long long expire_ms=*)
