cimport cython

cdef object _NO, _EVERYSEC, _PAUSED, _ALWAYS


@cython.locals(name=str, is_paused=cython.bint, has_acks=cython.bint)
cpdef object policy_of(dict settings, bint has_child)
cpdef bint delays_replies(object policy) except -1
