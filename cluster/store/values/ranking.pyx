# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of ranking.py: a sorted array of blocks, each a sorted array of (score, member) items.

Lookup is a binary search over the blocks and then within one. Blocks are small enough for a cheap memmove on
insertion, and large enough that a rank can be computed by summing their sizes.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.mem cimport PyMem_Free, PyMem_Malloc, PyMem_Realloc
from cpython.object cimport PyTypeObject
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.string cimport memcmp, memcpy, memmove

cdef enum:
    ITEMS_MAX = 1024
    ITEMS_MIN = 4


cdef inline bint comes_before(Item* item, double score, bytes member, bint inclusive) noexcept:
    """Returns whether the item sorts before (score, member), or equals it and `inclusive` is set."""
    cdef Py_ssize_t size, other
    cdef int order
    if item.score != score:
        return item.score < score
    size, other = PyBytes_GET_SIZE(<bytes>item.member), PyBytes_GET_SIZE(member)
    order = memcmp(PyBytes_AS_STRING(<bytes>item.member), PyBytes_AS_STRING(member), min(size, other))
    if order:
        return order < 0
    return size < other or (inclusive and size == other)


cdef int resize_block(Block* block, int capacity) except -1:
    cdef void* items = PyMem_Realloc(block.items, capacity * sizeof(Item))
    if items == NULL:
        raise MemoryError
    block.items, block.capacity = <Item*>items, capacity
    return 0


@cython.final
cdef class Ranking:
    def __init__(self, items=()):
        for score, member in sorted(items):
            self.add(score, member)

    def __dealloc__(self):
        while self._used:
            self._drop(self._used - 1, 0, self._blocks[self._used - 1].count)
        PyMem_Free(self._blocks)

    def copy(self):
        return Ranking([(score, member) for member, score in self])

    def __len__(self):
        return self._count

    def __sizeof__(self):
        cdef Py_ssize_t size = (<PyTypeObject*>Ranking).tp_basicsize + self._capacity * sizeof(Block)
        cdef int at
        for at in range(self._used):
            size += self._blocks[at].capacity * sizeof(Item)
        return size

    def __iter__(self):
        return iter(self.slice(0, self._count))

    cpdef add(self, double score, bytes member):
        cdef int index, at, half
        cdef Block* block
        if not self._used:
            self._insert_block(0)
        at = self._find(score, member, False, &index)
        block = &self._blocks[at]
        if block.count == ITEMS_MAX:
            # When appending at the very end, as an ordered load does, start a new block instead of splitting.
            half = ITEMS_MAX if at == self._used - 1 and index == ITEMS_MAX else ITEMS_MAX // 2
            self._insert_block(at + 1)
            block = &self._blocks[at]
            resize_block(block + 1, ITEMS_MAX // 2)
            memcpy(block[1].items, block.items + half, (block.count - half) * sizeof(Item))
            block[1].count, block.count = block.count - half, half
            if index >= half:
                block, index = block + 1, index - half
        if block.count == block.capacity:
            resize_block(block, min(ITEMS_MAX, max(ITEMS_MIN, block.capacity + block.capacity // 2)))
        memmove(block.items + index + 1, block.items + index, (block.count - index) * sizeof(Item))
        Py_INCREF(member)
        block.items[index].score, block.items[index].member = score, <void*>member
        block.count += 1
        self._count += 1

    cpdef bytes remove(self, double score, bytes member):
        cdef int index, at
        cdef bytes kept
        if self._used:
            at = self._find(score, member, False, &index)
            if (
                index < self._blocks[at].count
                and self._blocks[at].items[index].score == score
                and <bytes>self._blocks[at].items[index].member == member
            ):
                kept = <bytes>self._blocks[at].items[index].member
                self._drop(at, index, index + 1)
                return kept
        raise ValueError(member)

    cpdef Py_ssize_t rank(self, double score, bytes member=b"", bint inclusive=False) noexcept:
        cdef int index = 0, at, before
        cdef Py_ssize_t found = 0
        if not self._used:
            return 0
        at = self._find(score, member, inclusive, &index)
        for before in range(at):
            found += self._blocks[before].count
        return found + index

    cpdef list slice(self, Py_ssize_t start, Py_ssize_t stop, bint reverse=False):
        return self._listed(start, stop, reverse, True)

    cpdef list names(self, Py_ssize_t start, Py_ssize_t stop, bint reverse=False):
        return self._listed(start, stop, reverse, False)

    cdef list _listed(self, Py_ssize_t start, Py_ssize_t stop, bint reverse, bint scored):
        cdef list found = []
        cdef int at = 0
        cdef Py_ssize_t left = min(stop, self._count) - start
        cdef Item* item
        while at < self._used and start >= self._blocks[at].count:
            start -= self._blocks[at].count
            at += 1
        while left > 0:
            item = &self._blocks[at].items[start]
            found.append((<object>item.member, item.score) if scored else <object>item.member)
            left -= 1
            start += 1
            if start == self._blocks[at].count:
                start = 0
                at += 1
        if reverse:
            found.reverse()
        return found

    def remove_ranks(self, Py_ssize_t start, Py_ssize_t stop):
        cdef int at = 0, end
        cdef Py_ssize_t left = min(stop, self._count) - start
        while at < self._used and start >= self._blocks[at].count:
            start -= self._blocks[at].count
            at += 1
        while left > 0:
            end = min(self._blocks[at].count, start + left)
            left -= end - start
            if start or end < self._blocks[at].count:
                self._drop(at, start, end)
                at += 1
            else:
                self._drop(at, start, end)  # this removes the block, so `at` is now the next one
            start = 0

    cdef int _find(self, double score, bytes member, bint inclusive, int* index) noexcept:
        """Returns the number of the sorted block where (score, member) is or would be inserted.

        Its position within that block is stored in `index`. There must be at least one block.
        """
        cdef int low = 0, high = self._used - 1, middle
        cdef Block* block
        while low < high:
            middle = (low + high) // 2
            block = &self._blocks[middle]
            if comes_before(&block.items[block.count - 1], score, member, inclusive):
                low = middle + 1
            else:
                high = middle
        block = &self._blocks[low]
        index[0], high = 0, block.count
        while index[0] < high:
            middle = (index[0] + high) // 2
            if comes_before(&block.items[middle], score, member, inclusive):
                index[0] = middle + 1
            else:
                high = middle
        return low

    cdef int _insert_block(self, int at) except -1:
        cdef void* blocks
        if self._used == self._capacity:
            blocks = PyMem_Realloc(self._blocks, (self._capacity + self._capacity // 2 + 1) * sizeof(Block))
            if blocks == NULL:
                raise MemoryError
            self._blocks, self._capacity = <Block*>blocks, self._capacity + self._capacity // 2 + 1
        memmove(&self._blocks[at + 1], &self._blocks[at], (self._used - at) * sizeof(Block))
        self._blocks[at].items, self._blocks[at].count, self._blocks[at].capacity = NULL, 0, 0
        self._used += 1
        return 0

    cdef void _drop(self, int at, int start, int stop) noexcept:
        """Removes items [start, stop) from a block, and the block itself if it becomes empty."""
        cdef Block* block = &self._blocks[at]
        cdef int index
        for index in range(start, stop):
            Py_DECREF(<object>block.items[index].member)
        memmove(block.items + start, block.items + stop, (block.count - stop) * sizeof(Item))
        block.count -= stop - start
        self._count -= stop - start
        if not block.count:
            PyMem_Free(block.items)
            self._used -= 1
            memmove(block, block + 1, (self._used - at) * sizeof(Block))
