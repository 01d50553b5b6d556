cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.store.values.hash cimport Hash


@cython.locals(value=Hash, pos=cython.Py_ssize_t, added=cython.Py_ssize_t)
cdef object _set_fields(Context ctx, object key, tuple args, object name)
