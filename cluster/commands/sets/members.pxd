cimport cython

from starling.cluster.commands.collections cimport report_removed
from starling.cluster.server.context cimport Context
from starling.cluster.store.values.set cimport Set


@cython.locals(value=Set, count=cython.Py_ssize_t)
cdef object _add(Context ctx, object key, tuple members)
@cython.locals(value=Set)
cdef object _pop(Context ctx, object key)
