cimport cython


cdef struct Block:
    Block* previous
    Block* next
    unsigned int count, capacity
    unsigned int begin, end  # the used byte range; there may be free space on both sides


@cython.final
cdef class Elements:
    cdef Block* _first
    cdef Block* _last
    cdef Py_ssize_t _count
    cdef unsigned int _changes

    cpdef slice(self, Py_ssize_t start, Py_ssize_t stop)
    cpdef bytes pop(self)
    cpdef bytes popleft(self)
    cpdef extend(self, elements)
    cpdef extendleft(self, elements)
    cdef int _push(self, bytes element, bint left) except -1
    cdef bytes _pop(self, bint left)
    cdef Block* _block_with_space(self, Py_ssize_t needed, bint left) except NULL
    cdef void _link(self, Block* block, Block* previous, Block* next) noexcept
    cdef void _drop(self, Block* block) noexcept
    cdef Block* _find(self, Py_ssize_t* index) except NULL
    cdef int _change(self, Py_ssize_t index, bint replaces, bytes element) except -1
    cdef int _insert(
        self, Block* next, char* head, Py_ssize_t head_bytes, bytes element,
        char* tail, Py_ssize_t tail_bytes,
        Py_ssize_t count
    ) except -1
