cimport cython

from starling.cluster.server.context cimport Context


@cython.locals(pos=cython.Py_ssize_t)
cdef _store_all(Context ctx, tuple pairs)
cdef _store(Context ctx, bytes key, object value, long long expire_ms=*)
