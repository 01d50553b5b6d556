cimport cython

from starling.cluster.search.bitmaps cimport bitmap_of, sum_at, united
from starling.cluster.search.text.occurrences cimport Part, Reader, Section
from starling.cluster.search.text.postings cimport Postings
from starling.cluster.search.text.terms cimport Terms
from starling.cluster.search.words cimport piece_end, words_of


@cython.final
cdef class Corpus:
    cdef readonly object vocabulary, lengths
    cdef object _stopwords, _counted, _top_frequencies
    cdef bint _is_turkish
    cdef dict _sections, _terms
    cdef list _sequences
    cdef long long _sequence_bytes
    cdef double _counted_length

    @cython.locals(section=Section, terms=Terms, before=bytes, added=Py_ssize_t, count=Py_ssize_t, length=double)
    cpdef add(self, object field, object id_, list strings, bint keeps_empty)
    @cython.locals(numbers=dict, count=Py_ssize_t)
    cdef Py_ssize_t _add_words(self, list words, bytearray sequence, dict counts) except -1
    @cython.locals(section=Section, postings=Postings)
    cpdef postings(self, tuple words, tuple fields, bint is_stem)
    @cython.locals(section=Section, terms=Terms)
    cdef list frequencies(self, tuple words, bint is_stem)
    cpdef Reader reader(self, bint is_for_scores)
    cpdef watch(self, Reader reader, tuple words, Part part)
    cpdef double total_length(self, live) except -1
    cdef double _length_of(self, object ids) except -1


@cython.locals(is_long=int)
cdef _append(bytearray sequence, unsigned int number)
