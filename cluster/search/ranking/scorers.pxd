from starling.cluster.search.text.occurrences cimport Part, Reader, spread

cdef double _K1, _K1_PLUS_1

cpdef double single(number) except? -1


cdef class Scorer:
    cdef Py_ssize_t documents
    cdef double _average_length
    cdef bint takes_best, scores_conditions, reads_positions

    cdef double idf(self, Py_ssize_t count) except? -1
    cdef double word(self, double frequency, double _length) noexcept
    cdef double normalized(self, double score, Py_ssize_t id_, Part root, Reader reader) except? -1


cdef class TfIdf(Scorer):
    cdef double normalized(self, double score, Py_ssize_t id_, Part root, Reader reader) except? -1


cdef class DocNorm(Scorer):
    cdef double normalized(self, double score, Py_ssize_t id_, Part root, Reader reader) except? -1


cdef class Bm25(Scorer):
    cdef double word(self, double frequency, double _length) noexcept


cdef class Bm25Std(Scorer):
    cdef double _damping, _damping_per_word

    cdef double idf(self, Py_ssize_t count) except? -1
    cdef double word(self, double frequency, double length) noexcept


cdef class DisMax(Scorer):
    cdef double idf(self, Py_ssize_t _count) except? -1
