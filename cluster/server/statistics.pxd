cimport cython

from starling.cluster.spec.command cimport CommandStats


@cython.locals(stats=CommandStats, total=cython.longlong)
cdef _total_calls(dict commands)
