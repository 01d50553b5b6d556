cimport cython

from starling.cluster.commands.collections cimport report_removed
from starling.cluster.server.context cimport Context
from starling.cluster.store.values.list cimport List


@cython.locals(value=List)
cdef object _push(Context ctx, object key, tuple elements, bytes event)
@cython.locals(value=List)
cdef object _pop(Context ctx, object key, tuple count, bint left)
