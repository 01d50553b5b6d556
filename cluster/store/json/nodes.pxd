cimport cython

from starling.cluster.store.json.branch cimport (
    Branch, LargeItem, fitted, is_small, names_in, part_of, size_of, text_of,
)
from starling.cluster.store.json.scalars cimport is_integer, number_of
from starling.cluster.store.json.scanning cimport (
    byte_at, count_items, enclosed, item_end, item_start, joined, member_start, replaced, sliced, string_end,
)


@cython.locals(branch=Branch)
cpdef str kind_of(object node)
cpdef str type_of(object node)
cpdef bint is_container(object node) except -1
@cython.locals(branch=Branch)
cpdef Py_ssize_t length(object node) except -1
cpdef list names_of(object node)
@cython.locals(branch=Branch, item=LargeItem)
cpdef list children(object node, Py_ssize_t start, Py_ssize_t stop)
cdef _add_values(list found, bytes text, Py_ssize_t start, Py_ssize_t wanted)
cdef Py_ssize_t _value_start(bytes text, Py_ssize_t at) noexcept
cdef Py_ssize_t _find(bytes text, object key) except -1
@cython.locals(branch=Branch, item=LargeItem, text=bytes, number=Py_ssize_t, at=Py_ssize_t)
cpdef object child(object node, object key)
@cython.locals(branch=Branch, item=LargeItem, number=Py_ssize_t, at=Py_ssize_t)
cpdef object with_child(object node, object key, object value)
cdef bytes _with_value(bytes text, Py_ssize_t at, bytes value)
@cython.locals(branch=Branch)
cpdef object spliced(object node, Py_ssize_t start, Py_ssize_t stop, bytes values, Py_ssize_t count)
@cython.locals(branch=Branch, text=bytes, number=Py_ssize_t, at=Py_ssize_t)
cpdef object without(object node, object key)
cpdef object merged(object node, bytes patch)
@cython.locals(keys=object)
cpdef bint are_equal(object first, object second, bint by_type) except -1
