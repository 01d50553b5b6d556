# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of elements.py: a linked list of packed blocks, like Redis's quicklist.

Each element has its length before and after it, so a block can be read in both directions. A block grows up
to BLOCK_BYTES and keeps its free space on the side that was last pushed to.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport PyTypeObject
from libc.string cimport memcmp, memcpy

cdef enum:
    BLOCK_BYTES = 8192 - sizeof(Block)
    START_BYTES = 512 - sizeof(Block)
    LONG = 254  # marker in a length byte: the real length is in the four adjacent bytes


cdef inline char* data_of(Block* block) noexcept:
    return <char*>(block + 1)


cdef inline Py_ssize_t encoded_size(Py_ssize_t size) noexcept:
    """Returns the bytes that a list element of `size` bytes occupies, with its length stored before and after
    it.
    """
    return size + 2 if size < LONG else size + 10


cdef inline char* read(char* at, Py_ssize_t* size) noexcept:
    """Returns the data of the element that starts at `at`, and stores its length in `size`."""
    cdef unsigned int long_size
    size[0] = <unsigned char>at[0]
    if size[0] < LONG:
        return at + 1
    memcpy(&long_size, at + 1, 4)
    size[0] = long_size
    return at + 5


cdef inline char* read_back(char* end, Py_ssize_t* size) noexcept:
    """Returns the data of the element that ends at `end`, and stores its length in `size`."""
    cdef unsigned int long_size
    size[0] = <unsigned char>(end - 1)[0]
    if size[0] < LONG:
        return end - 1 - size[0]
    memcpy(&long_size, end - 5, 4)
    size[0] = long_size
    return end - 5 - size[0]


cdef inline void write(char* at, const char* text, Py_ssize_t size) noexcept:
    cdef unsigned int long_size = <unsigned int>size
    if size < LONG:
        at[0] = at[size + 1] = <char>size
        memcpy(at + 1, text, size)
    else:
        at[0] = at[size + 9] = <char>LONG
        memcpy(at + 1, &long_size, 4)
        memcpy(at + 5, text, size)
        memcpy(at + 5 + size, &long_size, 4)


cdef list elements_of(Block* block, Py_ssize_t start, Py_ssize_t stop):
    """Returns the elements of a block with indexes in [start, stop)."""
    cdef list found = []
    cdef char* at = data_of(block) + block.begin
    cdef Py_ssize_t index, size
    for index in range(stop):
        text = read(at, &size)
        if index >= start:
            found.append(PyBytes_FromStringAndSize(text, size))
        at += encoded_size(size)
    return found


cdef Block* new_block(Py_ssize_t capacity) except NULL:
    cdef Block* block = <Block*>PyMem_Malloc(sizeof(Block) + capacity)
    if block == NULL:
        raise MemoryError
    block.count, block.capacity, block.begin, block.end = 0, capacity, 0, 0
    return block


@cython.final
cdef class Elements:
    def __init__(self, elements=()):
        self.extend(elements)

    def __dealloc__(self):
        while self._first != NULL:
            self._drop(self._first)

    def __len__(self):
        return self._count

    def __sizeof__(self):
        cdef Py_ssize_t size = (<PyTypeObject*>Elements).tp_basicsize
        cdef Block* block = self._first
        while block != NULL:
            size += sizeof(Block) + block.capacity
            block = block.next
        return size

    def __iter__(self):
        cdef Block* block = self._first
        cdef unsigned int changes = self._changes
        while block != NULL:
            yield from elements_of(block, 0, block.count)
            if self._changes != changes:
                raise RuntimeError("list changed during iteration")
            block = block.next

    def __reversed__(self):
        cdef Block* block = self._last
        cdef unsigned int changes = self._changes
        while block != NULL:
            yield from reversed(elements_of(block, 0, block.count))
            if self._changes != changes:
                raise RuntimeError("list changed during iteration")
            block = block.previous

    def __getitem__(self, Py_ssize_t index):
        cdef Block* block = self._find(&index)
        return elements_of(block, index, index + 1)[0]

    def __setitem__(self, Py_ssize_t index, bytes element):
        self._change(index, True, element)

    def __delitem__(self, Py_ssize_t index):
        self._change(index, True, None)

    def insert(self, Py_ssize_t index, bytes element):
        if index >= self._count:
            self._push(element, False)
        else:
            self._change(index, False, element)

    def index(self, bytes element):
        cdef Block* block = self._first
        cdef Py_ssize_t index = 0, wanted = PyBytes_GET_SIZE(element), size, number
        cdef char* at
        while block != NULL:
            at = data_of(block) + block.begin
            for number in range(block.count):
                text = read(at, &size)
                if size == wanted and not memcmp(text, PyBytes_AS_STRING(element), size):
                    return index + number
                at += encoded_size(size)
            index += block.count
            block = block.next
        raise ValueError(element)

    def clear(self):
        while self._first != NULL:
            self._drop(self._first)

    def append(self, bytes element):
        self._push(element, False)

    def appendleft(self, bytes element):
        self._push(element, True)

    cpdef extend(self, elements):
        for element in elements:
            self._push(element, False)

    cpdef extendleft(self, elements):
        for element in elements:
            self._push(element, True)

    cpdef bytes pop(self):
        return self._pop(False)

    cpdef bytes popleft(self):
        return self._pop(True)

    cpdef slice(self, Py_ssize_t start, Py_ssize_t stop):
        cdef list found = []
        cdef Py_ssize_t left = stop - start, taken
        cdef Block* block
        if left > 0:
            block = self._find(&start)
            while left > 0:
                taken = min(left, block.count - start)
                found += elements_of(block, start, start + taken)
                left, start, block = left - taken, 0, block.next
        return found

    cdef int _push(self, bytes element, bint left) except -1:
        cdef Py_ssize_t size = PyBytes_GET_SIZE(element), needed = encoded_size(size)
        cdef Block* block = self._block_with_space(needed, left)
        if left:
            block.begin -= needed
            write(data_of(block) + block.begin, PyBytes_AS_STRING(element), size)
        else:
            write(data_of(block) + block.end, PyBytes_AS_STRING(element), size)
            block.end += needed
        block.count += 1
        self._count += 1
        self._changes += 1
        return 0

    cdef bytes _pop(self, bint left):
        cdef Block* block = self._first if left else self._last
        cdef Py_ssize_t size
        cdef bytes element
        if block == NULL:
            raise IndexError("pop from an empty list")
        if left:
            text = read(data_of(block) + block.begin, &size)
            block.begin += encoded_size(size)
        else:
            text = read_back(data_of(block) + block.end, &size)
            block.end -= encoded_size(size)
        element = PyBytes_FromStringAndSize(text, size)
        block.count -= 1
        self._count -= 1
        self._changes += 1
        if not block.count:
            self._drop(block)
        return element

    cdef Block* _block_with_space(self, Py_ssize_t needed, bint left) except NULL:
        """Returns the block at the given end of the list, grown or newly added so that `needed` bytes fit."""
        cdef Block* old = self._first if left else self._last
        cdef Block* block
        cdef Py_ssize_t used = 0
        if old != NULL:
            if (old.begin if left else old.capacity - old.end) >= needed:
                return old
            used = old.end - old.begin
            if used + needed > BLOCK_BYTES:
                old, used = NULL, 0
        block = new_block(max(used + needed, min(BLOCK_BYTES, max(START_BYTES, 2 * (used + needed)))))
        block.begin = block.end = block.capacity if left else 0
        if old == NULL:
            self._link(block, NULL if left else self._last, self._first if left else NULL)
            return block
        if left:
            block.begin -= used
        else:
            block.end = used
        memcpy(data_of(block) + block.begin, data_of(old) + old.begin, used)
        block.count, old.count = old.count, 0
        self._link(block, old.previous, old)
        self._drop(old)
        return block

    cdef void _link(self, Block* block, Block* previous, Block* next) noexcept:
        block.previous, block.next = previous, next
        if previous == NULL:
            self._first = block
        else:
            previous.next = block
        if next == NULL:
            self._last = block
        else:
            next.previous = block

    cdef void _drop(self, Block* block) noexcept:
        """Unlinks and frees a block with all its elements."""
        if block.previous == NULL:
            self._first = block.next
        else:
            block.previous.next = block.next
        if block.next == NULL:
            self._last = block.previous
        else:
            block.next.previous = block.previous
        self._count -= block.count
        self._changes += 1
        PyMem_Free(block)

    cdef Block* _find(self, Py_ssize_t* index) except NULL:
        """Returns the block that holds an element, and makes `index` relative to that block."""
        cdef Block* block
        if index[0] < 0:
            index[0] += self._count
        if not 0 <= index[0] < self._count:
            raise IndexError("there is no such element")
        if 2 * index[0] < self._count:
            block = self._first
            while index[0] >= block.count:
                index[0] -= block.count
                block = block.next
            return block
        block = self._last
        index[0] -= self._count - block.count
        while index[0] < 0:
            block = block.previous
            index[0] += block.count
        return block

    cdef int _change(self, Py_ssize_t index, bint replaces, bytes element) except -1:
        """Inserts `element` at `index`, or overwrites that index if `replaces`. Replacing with None deletes.

        The block is rebuilt, and split in two if it would be too large.
        """
        cdef Block* block = self._find(&index)
        cdef char* cut = data_of(block) + block.begin
        cdef char* rest
        cdef Py_ssize_t number, size, head, tail
        cdef Py_ssize_t added = 0 if element is None else encoded_size(PyBytes_GET_SIZE(element))
        for number in range(index):
            read(cut, &size)
            cut += encoded_size(size)
        rest = cut
        if replaces:
            read(rest, &size)
            rest += encoded_size(size)
        head, tail = cut - data_of(block) - block.begin, data_of(block) + block.end - rest
        if head + added + tail > BLOCK_BYTES:
            self._insert(block, cut - head, head, element, rest, 0, index + (element is not None))
            self._insert(block, cut, 0, None, rest, tail, block.count - index - replaces)
        else:
            self._insert(
                block, cut - head, head, element, rest, tail, block.count + (element is not None) - replaces
            )
        self._drop(block)
        return 0

    cdef int _insert(
        self, Block* next, char* head, Py_ssize_t head_bytes, bytes element,
        char* tail, Py_ssize_t tail_bytes,
        Py_ssize_t count
    ) except -1:
        """Inserts a new block of `count` list elements before block `next`. It does nothing if `count` is 0.

        The block is the concatenation of three parts: the encoded elements at `head`, the new `element` (if
        not None), and the encoded elements at `tail`.
        """
        cdef Py_ssize_t size = -1 if element is None else PyBytes_GET_SIZE(element)
        cdef Py_ssize_t added = 0 if element is None else encoded_size(size)
        cdef Block* block
        if count:
            block = new_block(head_bytes + added + tail_bytes)
            memcpy(data_of(block), head, head_bytes)
            if added:
                write(data_of(block) + head_bytes, PyBytes_AS_STRING(element), size)
            memcpy(data_of(block) + head_bytes + added, tail, tail_bytes)
            block.count, block.end = count, block.capacity
            self._count += count
            self._link(block, next.previous, next)
        return 0
