cimport cython

from starling.cluster.store.arrays.slices cimport (
    Index, Walk, count_of, fits, halves, index_at, insert, integer_code, new_slice, position_of, remove,
    replace, slice_number, stored_size, text_at,
)

cdef Index _INDEX_MAX


@cython.final
@cython.no_gc
cdef class Elements:
    cdef public list slices
    cdef public Py_ssize_t count
    cdef public Index cursor

    @cython.locals(part=bytearray)
    cpdef Index length(self) except? 0xFFFFFFFF
    @cython.locals(walk=Walk)
    cpdef Walk walk(self, Index start, Index end)
    @cython.locals(part=bytearray, position=Py_ssize_t)
    cpdef bytes get(self, Index index)
    @cython.locals(count=Py_ssize_t, number=Py_ssize_t, part=bytearray)
    cpdef Py_ssize_t count_between(self, Index low, Index high) except -1
    @cython.locals(
        code=cython.longlong, number=Py_ssize_t, part=bytearray, position=Py_ssize_t, count=Py_ssize_t,
        is_new=bint,
    )
    cpdef bint put(self, Index index, bytes text) except -1
    @cython.locals(part=bytearray)
    cdef bint _add_slice(self, Py_ssize_t number, Index index, bytes text, long long code) except -1
    @cython.locals(
        before=Py_ssize_t, first=Py_ssize_t, last=Py_ssize_t, emptied_start=Py_ssize_t,
        emptied_end=Py_ssize_t, number=Py_ssize_t, part=bytearray, start=Py_ssize_t, end=Py_ssize_t,
    )
    cpdef Py_ssize_t delete(self, Index low, Index high) except -1
    @cython.locals(length=Index, newest=Index, recent=Index, wrapped=Index, ring=Elements)
    cpdef Elements for_ring(self, Index size)
    @cython.locals(walk=Walk, found=Index)
    cdef Index _run(self, Index index, Index most) except? 0xFFFFFFFF
    @cython.locals(walk=Walk)
    cdef int _extend(self, Elements other, Index start, Index count) except -1
