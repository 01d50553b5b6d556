cimport cython

from starling.cluster.server.context cimport Context


@cython.final
cdef class Share:
    cdef public object question, definitions, slots
    cdef Context _ctx
    cdef object _core, _database
    cdef list _moving, _leaving

    cdef _served(self)
    cdef _visible(self)
