cimport cython

from starling.cluster.search.bitmaps cimport Ids

ctypedef const unsigned char* Data

cdef Py_ssize_t _GAP_POSITIONS, _STEP_WORK, _MAX_POSITIONS
cdef unsigned int _FETCHED_IDS
cdef Section _NO_SECTION


@cython.final
@cython.no_gc
cdef class Section:
    cdef object name
    cdef double weight, stem_weight
    cdef bint is_stemmed


cdef class Part:
    cdef readonly list children
    cdef public Py_ssize_t needed, rank
    cdef public tuple fields
    cdef public bint is_stem
    cdef public Part pattern
    cdef public object ids
    cdef list positions
    cdef Py_ssize_t seen_in, found_in

    @cython.locals(child=Part, count=Py_ssize_t)
    cdef bint matches(self, Py_ssize_t id_) except -1
    @cython.locals(child=Part, found=list)
    cdef list positions_in(self, Py_ssize_t id_)


@cython.final
@cython.no_gc
cdef class Reader:
    cdef list _sequences, _stems
    cdef object _lengths, _top_frequencies
    cdef dict _wanted
    cdef bytearray _filter
    cdef bint _is_for_scores
    cdef readonly Py_ssize_t watched
    cdef Py_ssize_t work, _positions, _fetched

    cpdef watch(self, Py_ssize_t number, Part part)
    cdef double length(self, Py_ssize_t id_) except -1
    @cython.locals(ahead=Py_ssize_t, sequence=bytes)
    cdef Py_ssize_t id_at(self, Ids ids, unsigned int at) except -1
    cdef bint ends_step(self) noexcept
    @cython.locals(
        sequence=bytes, data=Data, wanted=Data, size=Py_ssize_t, at=Py_ssize_t, end=Py_ssize_t,
        position=Py_ssize_t, section=Section, parts=list,
    )
    cdef read(self, Py_ssize_t id_)
    @cython.locals(at=Py_ssize_t, id_=Py_ssize_t, slop=cython.longlong)
    cpdef Py_ssize_t find_near(self, Ids ids, Py_ssize_t start, Part phrase, node, found) except -1
    @cython.locals(sequence=bytes, data=Data, wanted=Data, size=Py_ssize_t, at=Py_ssize_t, distance=cython.longlong)
    cdef bint _may_have_pair(self, Py_ssize_t id_, long long reach) except -1
    @cython.locals(sequence=bytes, data=Data, at=Py_ssize_t, end=Py_ssize_t, section=Section, number=object)
    cdef _count_words(self, Py_ssize_t id_)
    cdef double top_frequency(self, Py_ssize_t id_) except -1
    @cython.locals(pattern=Part, is_named=bint)
    cdef _note(self, Part part, Py_ssize_t id_, Section section, Py_ssize_t position)


cdef Py_ssize_t _end_of(Data data, Py_ssize_t at) noexcept
@cython.locals(low=int)
cdef int _number_at(Data data, Py_ssize_t at) noexcept
@cython.locals(
    child=Part, positions=list, cursors=list, count=Py_ssize_t, start=cython.longlong, rounds=Py_ssize_t,
    low=Py_ssize_t, high=Py_ssize_t, index=Py_ssize_t, at=Py_ssize_t, least=Py_ssize_t, position=Py_ssize_t,
)
cdef bint _are_near(Part phrase, Py_ssize_t id_, long long slop, bint is_in_order) except -1
@cython.locals(child=Part, count=Py_ssize_t, squares=double, distance=double)
cpdef Py_ssize_t spread(Part root, Py_ssize_t id_) except -1
@cython.locals(at_first=Py_ssize_t, at_second=Py_ssize_t, least=Py_ssize_t, difference=Py_ssize_t)
cdef Py_ssize_t _distance(list first, list second) except -2
