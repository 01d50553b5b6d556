cimport cython

from starling.cluster.store.json.name_index cimport NameIndex
from starling.cluster.store.json.output cimport Output
from starling.cluster.store.json.scanning cimport (
    add_from, byte_at, count_items, count_up_to, enclosed, item_end, item_start, joined, member_start, sliced,
    string_end,
)

cdef Py_ssize_t _TEXT_BYTES_MAX, _RUN_BYTES


@cython.final
@cython.no_gc
cdef class LargeItem:
    cdef public bytes name
    cdef public object node
    cdef public Py_ssize_t size

    cdef Py_ssize_t assign(self, object node) except? -1
    cdef object opened(self)


@cython.final
@cython.no_gc
cdef class Branch:
    cdef public list parts
    cdef public object starts
    cdef public NameIndex index
    cdef public Py_ssize_t count, size
    cdef readonly bint is_object

    cdef Py_ssize_t part_at(self, Py_ssize_t position) except -2
    cdef Py_ssize_t start_of(self, Py_ssize_t number) except -1
    @cython.locals(position=Py_ssize_t, at=Py_ssize_t, item=LargeItem)
    cdef (Py_ssize_t, Py_ssize_t) find(self, object key)
    cdef Py_ssize_t position_of(self, Py_ssize_t number, Py_ssize_t at) except -1
    cdef NameIndex _indexed(self)
    cdef add_member(self, bytes name, object node)
    cdef remove_member(self, bytes name, Py_ssize_t position)
    @cython.locals(first=Py_ssize_t, added=Py_ssize_t)
    cdef splice(self, Py_ssize_t start, Py_ssize_t stop, object new, Py_ssize_t count)
    cdef object _slice(self, Py_ssize_t number, Py_ssize_t start, Py_ssize_t stop)


cpdef bint is_small(Py_ssize_t size) noexcept
@cython.locals(branch=Branch)
cpdef Py_ssize_t size_of(object node) except -1
cpdef bytes text_of(object node)
@cython.locals(branch=Branch, item=LargeItem)
cpdef write_node(Output out, object node)
cpdef object fitted(object node)
cpdef object part_of(bytes name, object node)
@cython.locals(text=bytes)
cpdef list names_in(object part)
@cython.locals(part_size=Py_ssize_t)
cdef Py_ssize_t _items_size(list parts) except -1
cdef _add(list parts, list starts, object part, Py_ssize_t count)
@cython.locals(start=Py_ssize_t, at=Py_ssize_t)
cdef _split(list parts, list starts, bytes text)
