from starling.cluster.server.context cimport Context


cdef class SlotShare:
    cdef public object question, slots
    cdef public list moving
    cdef Context _ctx
    cdef object _core, _database

    cdef _served(self)
