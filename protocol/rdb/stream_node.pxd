cimport cython

from starling.protocol.stream_id cimport Id


cdef struct Head:  # of an entry
    Id id
    int flags
    Py_ssize_t rest  # where its number of fields, or its first value, stands


@cython.final
cdef class StreamNode:
    cdef readonly Id first_id, last_id
    cdef readonly int count, living
    cdef unsigned char* _data  # the listpack without its header, the two counts and its end
    cdef Py_ssize_t _begin, _end, _room  # where the entries begin and end, and how much there is room for
    cdef Py_ssize_t _alive  # no entry before this place is alive
    cdef Py_ssize_t _width  # how many fields the first entry had
    cdef Py_ssize_t _items  # of the listpack, without the two counts

    cpdef bint has_room(self, Py_ssize_t more_bytes, Py_ssize_t bytes_max) noexcept
    cpdef list entries(self, Id low=*, Id high=*, Py_ssize_t most=*, bint reverse=*, bint deleted=*)
    cpdef list range_reply(self, Id low, Id high, Py_ssize_t most, bint reverse)
    cdef list _find(self, Id low, Id high, Py_ssize_t most, bint reverse, bint deleted, bint shown)
    cpdef Id outermost_id(self, bint last) noexcept
    cpdef append(self, Id id_, tuple items, bint deleted=*)
    cpdef bint delete(self, Id id_) noexcept
    cpdef Py_ssize_t trim(self, Py_ssize_t most, Id id_min) noexcept
    cpdef bytes pack(self)
    cdef Py_ssize_t _size_bytes(self) noexcept
    cdef unsigned char* _reserve(self, tuple words) except NULL
    cdef Head _head(self, Py_ssize_t at) noexcept
    cdef bint _has_names(self, tuple items) noexcept
    cdef tuple _fields(self, Head* head, tuple names)
    cdef Py_ssize_t _behind(self, Head* head) noexcept
    cdef Py_ssize_t _before(self, Py_ssize_t at) noexcept
    cdef bint _adopt(self, const unsigned char* data, Py_ssize_t size) except -1
