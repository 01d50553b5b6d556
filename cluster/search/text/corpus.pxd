cimport cython

from starling.cluster.search.bitmaps cimport bitmap_of, united
from starling.cluster.search.text.occurrences cimport Part, Reader, Section
from starling.cluster.search.text.terms cimport Terms
from starling.cluster.search.words cimport piece_end, words_of


@cython.final
cdef class Corpus:
    cdef readonly object vocabulary
    cdef object _stopwords, _counted
    cdef dict _sections, _terms
    cdef list _sequences, _lengths, _top_frequencies
    cdef bytearray _summaries, _seen_in
    cdef long long _sequence_bytes, _counted_length

    @cython.locals(section=Section, before=bytes, added=Py_ssize_t, count=Py_ssize_t, length=cython.longlong)
    cpdef add(self, object field, object id_, list strings, bint keeps_empty)
    @cython.locals(numbers=dict, count=Py_ssize_t, number=cython.uint)
    cdef Py_ssize_t _add_words(self, Terms terms, object id_, list words, bytearray sequence, int weight) except -1
    cdef _summarize(self, Py_ssize_t id_, unsigned int number, int weight)
    @cython.locals(section=Section, terms=Terms)
    cpdef postings(self, tuple words, tuple fields, bint is_stem)
    cpdef Reader reader(self)
    cpdef watch(self, Reader reader, tuple words, Part part)
    cpdef total_length(self, live)
    cdef Py_ssize_t length(self, Py_ssize_t id_) except -1
    @cython.locals(total=cython.longlong)
    cdef Py_ssize_t _length_of(self, object ids) except -1
    cdef Py_ssize_t top_frequency(self, Py_ssize_t id_, Reader reader) except -1


@cython.locals(is_long=int)
cdef _append(bytearray sequence, unsigned int number)
