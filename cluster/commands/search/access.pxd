cimport cython

from starling.cluster.server.context cimport Context


cpdef object find_index(Context ctx, object name, object missing)
cpdef object run_query(Context ctx, object index, object work, object timeout_ms)


@cython.final
cdef class IndexReader:
    cdef readonly object index
    cdef Context _ctx
    cdef tuple _unheld
    cdef bint _is_admitted
