cimport cython

from starling.cluster.server.context cimport Context
from starling.cluster.server.overhead cimport Overhead


@cython.locals(overheads=Overhead)
cdef _stats(Context ctx)
