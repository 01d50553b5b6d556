cimport cython

from starling.cluster.search.text.postings cimport Postings


@cython.final
cdef class Terms:
    cdef readonly Postings postings
    cdef list _repeats
    cdef readonly object words
    cdef object _expanded
    cdef long long _bytes, _additions

    @cython.locals(known=Py_ssize_t, postings=Postings)
    cpdef add(self, object word, object id_, long long count)
    @cython.locals(postings=Postings)
    cpdef list frequencies(self, object word, double weight)
