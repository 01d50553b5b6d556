cimport cython


@cython.final
cdef class Sampler:
    cdef object _source
    cdef public list _held
    cdef public set _gone

    cpdef add(self, object member)
    cpdef remove(self, object member)
    @cython.locals(place=cython.Py_ssize_t)
    cpdef object pop_random(self, random)
    cpdef object one(self, random)
    @cython.locals(place=cython.Py_ssize_t)
    cdef Py_ssize_t _place(self, random) except -1
    cdef _drop(self, Py_ssize_t place)
