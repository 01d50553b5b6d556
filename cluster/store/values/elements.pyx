# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of elements.py: a linked list of blocks of listpack entries, like Redis's quicklist.

A block grows up to BLOCK_BYTES and keeps its free space on the side that was last pushed to. No block is
empty.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport Py_TYPE
from cpython.pyport cimport PY_SSIZE_T_MAX
from libc.string cimport memcpy, memmove

from starling.cluster.store.relocator cimport Relocator
from starling.cluster.store.values.packed cimport (
    DIGITS_MAX, HEADER_BYTES, Encoded, encode_text, encoded_bytes, entry_before, entry_bytes, entry_equals,
    entry_object, entry_text, write_entry
)

from starling.protocol.rdb.codes import NODE_PACKED, NODE_PLAIN
from starling.protocol.rdb.packed import AMBIGUOUS_SIZES

cdef extern from *:
    void fetch "__builtin_prefetch" (const void* memory)

PACKED_ELEMENTS_MAX = 128

cdef enum:
    NODE_BYTES = 8192  # of a quicklist node
    BLOCK_BYTES = NODE_BYTES - 32  # with its header, a full block fills a size class exactly
    SPARE_BYTES_MIN = 128
    SPARE_DIVISOR = 16  # a new block's free space is at most this fraction of the list
    ELEMENT_BYTES_MAX = 0x7FFF0000
    POOLED_BYTES_MAX = 512
    LISTPACK_HEADER_BYTES = 6
    LISTPACK_END = 0xFF
    NODE_ITEM_OVERHEAD = 8  # Redis's estimate when it decides whether an element fits a node

ctypedef unsigned char* Entry


cdef struct Cursor:
    Block* block
    Entry at


cdef inline Entry begin_of(Block* block) noexcept:
    return <Entry>(block + 1) + block.begin


cdef inline Entry end_of(Block* block) noexcept:
    return <Entry>(block + 1) + block.end


cdef inline Py_ssize_t used_by(Block* block) noexcept:
    return block.end - block.begin


cdef inline Py_ssize_t encode(Encoded* encoded, bytes element) except -1:
    """Prepares an element for writing or comparing, and returns the size of its entry."""
    cdef Py_ssize_t size = len(element)
    if size > ELEMENT_BYTES_MAX:
        raise MemoryError
    encode_text(encoded, PyBytes_AS_STRING(element), size)
    return encoded_bytes(encoded)


cdef inline void advance(Cursor* cursor) noexcept:
    move_by(cursor, entry_bytes(cursor.at))


cdef inline void move_by(Cursor* cursor, Py_ssize_t size) noexcept:
    """Moves past entries of the current block, to the next entry or to the end of the last block."""
    cursor.at += size
    if cursor.at == end_of(cursor.block) and cursor.block.next != NULL:
        cursor.block = cursor.block.next
        cursor.at = begin_of(cursor.block)


cdef inline void retreat(Cursor* cursor) noexcept:
    """Moves to the previous entry, if there is one."""
    if cursor.at == begin_of(cursor.block):
        if cursor.block.previous == NULL:
            return
        cursor.block = cursor.block.previous
        cursor.at = end_of(cursor.block)
    cursor.at = <Entry>entry_before(cursor.at)


cdef Entry entry_in(Block* block, Py_ssize_t index) noexcept:
    cdef Entry at = begin_of(block)
    cdef Py_ssize_t _
    if 2 * index <= block.count:
        for _ in range(index):
            at += entry_bytes(at)
        return at
    at = end_of(block)
    for _ in range(index, block.count):
        at = <Entry>entry_before(at)
    return at


cdef int seek(Elements self, Cursor* cursor, Py_ssize_t index, Py_ssize_t count) except -1:
    """Finds the first of `count` elements, which must all exist."""
    cdef Block* block
    if index < 0 or not 0 < count <= self._count - index:
        raise IndexError("there is no such element")
    if 2 * index < self._count:
        block = self._first
        while index >= block.count:
            index -= block.count
            block = block.next
    else:
        block = self._last
        index -= self._count - block.count
        while index < 0:
            block = block.previous
            index += block.count
    cursor.block, cursor.at = block, entry_in(block, index)
    return 0


cdef void account(Elements self, Block* block, int sign) noexcept:
    cdef Py_ssize_t size = sizeof(Block) + block.capacity
    if size > POOLED_BYTES_MAX:
        self._large_bytes += sign * (size + 8 + 15 & ~15)
    else:
        self._small_blocks += sign
        self._small_bytes += sign * (size + 15 & ~15)
    self._changes += 1


cdef Block* add_block(Elements self, Block* previous, Py_ssize_t capacity) except NULL:
    """Links an empty block after `previous`, or first if that is NULL."""
    cdef Block* block = <Block*>PyMem_Malloc(sizeof(Block) + capacity)
    if block == NULL:
        raise MemoryError
    block.previous, block.next = previous, self._first if previous == NULL else previous.next
    block.count, block.capacity, block.begin, block.end = 0, capacity, 0, 0
    (&self._first if previous == NULL else &previous.next)[0] = block
    (&self._last if block.next == NULL else &block.next.previous)[0] = block
    account(self, block, 1)
    return block


cdef void drop_block(Elements self, Block* block) noexcept:
    (&self._first if block.previous == NULL else &block.previous.next)[0] = block.next
    (&self._last if block.next == NULL else &block.next.previous)[0] = block.previous
    if self._bookmark == block:
        self._bookmark = block.next
    account(self, block, -1)
    PyMem_Free(block)


cdef inline void append_entries(Block* block, Entry entries, Py_ssize_t size, Py_ssize_t count) noexcept:
    memcpy(end_of(block), entries, size)
    block.end += size
    block.count += count


cdef Block* resized(Elements self, Block* old, Py_ssize_t capacity, bint left) except NULL:
    """Replaces a block with one that has its free space on the given side."""
    cdef Block* block = add_block(self, old, capacity)
    block.begin = block.end = capacity - used_by(old) if left else 0
    append_entries(block, begin_of(old), used_by(old), old.count)
    drop_block(self, old)
    return block


cdef Py_ssize_t capacity_for(Elements self, Py_ssize_t used, Py_ssize_t needed) noexcept:
    """Returns the capacity for a block that grows by `needed` bytes, with space for more of that size."""
    cdef Py_ssize_t spare = max((self._small_bytes + self._large_bytes) // SPARE_DIVISOR, SPARE_BYTES_MIN)
    spare = max(0, min(spare, BLOCK_BYTES - used - needed))
    return used + needed + spare - spare % needed


cdef Entry extend(Elements self, Py_ssize_t size, Py_ssize_t count, bint left) except NULL:
    """Adds `count` entries of `size` bytes in total at one end, and returns where to write them."""
    cdef Block* block = self._first if left else self._last
    if block == NULL or (block.begin if left else block.capacity - block.end) < size:
        if block != NULL and used_by(block) + size <= BLOCK_BYTES:
            block = resized(self, block, capacity_for(self, used_by(block), size), left)
        else:
            block = add_block(self, NULL if left else self._last, capacity_for(self, 0, size))
            block.begin = block.end = block.capacity if left else 0
    block.count += count
    self._count += count
    self._changes += 1
    if left:
        block.begin -= size
        return begin_of(block)
    block.end += size
    return end_of(block) - size


cdef Entry open_gap(Block* block, Entry at, Py_ssize_t removed, Py_ssize_t added) noexcept:
    """Replaces `removed` bytes with a gap of `added` bytes. Returns it, or NULL if the block is too full."""
    cdef Py_ssize_t growth = added - removed, head = at - begin_of(block), tail = end_of(block) - at - removed
    cdef bint fits_right = growth <= <Py_ssize_t>(block.capacity - block.end)
    if not growth:
        return at
    if growth <= <Py_ssize_t>block.begin and (head < tail or not fits_right):
        memmove(begin_of(block) - growth, begin_of(block), head)
        block.begin -= growth
        return at - growth
    if not fits_right:
        return NULL
    memmove(at + added, at + removed, tail)
    block.end += growth
    return at


cdef int splice(Elements self, Cursor cursor, bint replaces, bytes element) except -1:
    """Inserts an element at a cursor, or overwrites the entry there. A full block is split in two."""
    cdef Encoded new
    cdef Py_ssize_t added = encode(&new, element), removed = entry_bytes(cursor.at) if replaces else 0
    cdef Py_ssize_t head = cursor.at - begin_of(cursor.block)
    cdef Block* block = cursor.block
    cdef Entry gap = open_gap(block, cursor.at, removed, added)
    self._changes += 1
    if gap == NULL:
        if used_by(block) + added - removed > BLOCK_BYTES and block.count > 1:
            split(self, block)
            if head >= used_by(block):
                head -= used_by(block)
                block = block.next
            return splice(self, Cursor(block, begin_of(block) + head), replaces, element)
        block = resized(self, block, capacity_for(self, used_by(block), added - removed), left=False)
        gap = open_gap(block, begin_of(block) + head, removed, added)
    write_entry(gap, &new)
    block.count += not replaces
    self._count += not replaces
    return 0


cdef int split(Elements self, Block* block) except -1:
    cdef Py_ssize_t kept = block.count // 2
    cdef Entry middle = entry_in(block, kept)
    cdef Py_ssize_t size = end_of(block) - middle
    append_entries(add_block(self, block, size), middle, size, block.count - kept)
    block.count, block.end = kept, block.end - size
    return 0


cdef inline bint has_gap(Block* block) noexcept:
    """Returns whether a block has enough free space to be worth shrinking."""
    return block.capacity <= BLOCK_BYTES and used_by(block) * 5 // 4 + SPARE_BYTES_MIN < block.capacity


cdef int compact(Elements self, Block* block, bint with_next) except -1:
    """Frees the space in a block that has lost entries. It may merge it with one of its neighbours."""
    cdef Block* first = block if with_next else block.previous
    cdef Block* second = block.next if with_next else block
    if not block.count:
        drop_block(self, block)
    elif first != NULL and second != NULL and used_by(first) + used_by(second) <= BLOCK_BYTES // 2:
        first = resized(self, first, used_by(first) + used_by(second), left=False)
        append_entries(first, begin_of(second), used_by(second), second.count)
        drop_block(self, second)
    elif 3 * used_by(block) + SPARE_BYTES_MIN < block.capacity:
        resized(self, block, used_by(block), left=False)
    return 0


cdef Py_ssize_t next_node(
    Cursor* cursor, Py_ssize_t left, Py_ssize_t plain_bytes, Py_ssize_t* size
) except -1:
    """Moves past the entries of one packed quicklist node, at most `left`. Returns their number, which is 0
    before a plain element, and stores the size of their listpack.
    """
    cdef char[DIGITS_MAX] buffer
    cdef const char* text
    cdef Py_ssize_t count = 0, total = LISTPACK_HEADER_BYTES + 1, entry, length
    cdef Cursor here = cursor[0]
    while count < left:
        entry = entry_bytes(here.at)
        if entry + DIGITS_MAX >= min(plain_bytes, NODE_BYTES - NODE_ITEM_OVERHEAD - total):
            length = entry_text(here.at, buffer, &text)
            if length >= plain_bytes or (count and total + length + NODE_ITEM_OVERHEAD > NODE_BYTES):
                break
            if length in AMBIGUOUS_SIZES:
                break
        total += entry
        count += 1
        advance(&here)
    cursor[0], size[0] = here, total
    return count


cdef bytes take_listpack(Cursor* cursor, Py_ssize_t count, Py_ssize_t size):
    """Moves past the entries of a listpack of `size` bytes, and returns it."""
    cdef bytes node = PyBytes_FromStringAndSize(NULL, size)
    cdef char* out = PyBytes_AS_STRING(node)
    cdef Py_ssize_t done = LISTPACK_HEADER_BYTES, part
    memcpy(out, &size, 4)  # assumes a little-endian CPU
    memcpy(out + 4, &count, 2)
    out[size - 1] = <char>LISTPACK_END
    while done < size - 1:
        part = min(size - 1 - done, end_of(cursor.block) - cursor.at)
        memcpy(out + done, cursor.at, part)
        done += part
        move_by(cursor, part)
    return node


@cython.final
@cython.no_gc
cdef class Elements(LargeStorage):
    def __dealloc__(self):
        while self._first != NULL:
            drop_block(self, self._first)

    def __len__(self):
        return self._count

    def __iter__(self):
        cdef Cursor cursor
        cdef Py_ssize_t changes = self._changes, _
        if self._count:
            seek(self, &cursor, 0, 1)
        for _ in range(self._count):
            yield entry_object(cursor.at)
            if self._changes != changes:
                raise RuntimeError("list changed during iteration")
            advance(&cursor)

    cpdef Elements copy(self):
        cdef Elements result = Elements()
        cdef Block* block = self._first
        while block != NULL:
            append_entries(
                add_block(result, result._last, used_by(block)), begin_of(block), used_by(block), block.count
            )
            block = block.next
        result._count = self._count
        return result

    cpdef int push(self, bytes element, bint left) except -1:
        cdef Encoded new
        write_entry(extend(self, encode(&new, element), 1, left), &new)
        return 0

    cpdef int append_packed(self, Packed other) except -1:
        cdef Entry at = <Entry>other.buffer() + HEADER_BYTES
        cdef Entry end = <Entry>other.buffer() + other.end()
        cdef Py_ssize_t size, count, room, entry
        while at < end:  # A full quicklist node is a little larger than a block.
            size, count = entry_bytes(at), 1
            room = 0 if self._last == NULL else BLOCK_BYTES - used_by(self._last)
            room = min(room if size <= room else BLOCK_BYTES, end - at)
            while size < room:
                entry = entry_bytes(at + size)
                if size + entry > room:
                    break
                size, count = size + entry, count + 1
            memcpy(extend(self, size, count, left=False), at, size)
            at += size
        return 0

    cpdef bytes pop(self, bint left):
        cdef bytes element
        if not self._count:
            raise IndexError("pop from an empty list")
        element = entry_object(begin_of(self._first) if left else <Entry>entry_before(end_of(self._last)))
        self.drop_end(1, left)
        return element

    cpdef int drop_end(self, Py_ssize_t count, bint left) except -1:
        cdef Block* block
        count = max(0, min(count, self._count))
        self._count -= count
        self._changes += 1
        while count:
            block = self._first if left else self._last
            if count >= block.count:
                count -= block.count
                drop_block(self, block)
                continue
            if left:
                block.begin = entry_in(block, count) - <Entry>(block + 1)
            else:
                block.end = entry_in(block, block.count - count) - <Entry>(block + 1)
            block.count -= count
            break
        return 0

    cpdef bytes at(self, Py_ssize_t index):
        cdef Cursor cursor
        seek(self, &cursor, index, 1)
        return entry_object(cursor.at)

    cpdef int replace(self, Py_ssize_t index, bytes element) except -1:
        cdef Cursor cursor
        cdef Py_ssize_t old_bytes
        seek(self, &cursor, index, 1)
        old_bytes = entry_bytes(cursor.at)
        splice(self, cursor, replaces=True, element=element)
        if old_bytes > BLOCK_BYTES:
            seek(self, &cursor, index, 1)
            compact(self, cursor.block, with_next=False)
        return 0

    cpdef bint insert(self, bytes pivot, bytes element, bint before) except -1:
        cdef Encoded wanted
        cdef Block* block = self._first
        cdef Entry at, end
        encode(&wanted, pivot)
        while block != NULL:
            at, end = begin_of(block), end_of(block)
            while at < end:
                if entry_equals(at, &wanted):
                    at += 0 if before else entry_bytes(at)
                    splice(self, Cursor(block, at), replaces=False, element=element)
                    return True
                at += entry_bytes(at)
            block = block.next
        return False

    cpdef list indexes(
        self, bytes element, bint reverse, Py_ssize_t skipped, Py_ssize_t limit, Py_ssize_t compared
    ):
        cdef Encoded wanted
        cdef Cursor cursor
        cdef Py_ssize_t index
        cdef list found = []
        encode(&wanted, element)
        if not self._count or limit <= 0:
            return found
        cursor.block = self._last if reverse else self._first
        cursor.at = entry_in(cursor.block, cursor.block.count - 1 if reverse else 0)
        for index in range(min(compared, self._count)):
            if entry_equals(cursor.at, &wanted):
                skipped -= 1
                if skipped < 0:
                    found.append(self._count - 1 - index if reverse else index)
                    if len(found) == limit:
                        break
            if reverse:
                retreat(&cursor)
            else:
                advance(&cursor)
        return found

    cpdef Py_ssize_t remove(self, bytes element, bint reverse, Py_ssize_t limit) except -1:
        cdef Encoded wanted
        cdef Block* block = self._last if reverse else self._first
        cdef Block* following
        cdef Py_ssize_t size = encode(&wanted, element), removed = 0, before, _
        cdef Entry at
        self._changes += 1
        while block != NULL and removed < limit:
            following, before = block.previous if reverse else block.next, removed
            at = end_of(block) if reverse else begin_of(block)
            for _ in range(block.count):
                if reverse:
                    at = <Entry>entry_before(at)
                if entry_equals(at, &wanted):
                    at = open_gap(block, at, size, 0)
                    removed += 1
                    if removed == limit:
                        break
                elif not reverse:
                    at += entry_bytes(at)
            if removed > before:
                block.count -= removed - before
                self._count -= removed - before
                compact(self, block, reverse)  # with the neighbour that has already been searched
            block = following
        return removed

    cpdef list slice(self, Py_ssize_t start, Py_ssize_t stop):
        cdef Cursor cursor
        cdef Py_ssize_t _
        cdef list found = []
        if start < stop:
            seek(self, &cursor, start, stop - start)
        for _ in range(start, stop):
            found.append(entry_object(cursor.at))
            advance(&cursor)
        return found

    cpdef int collect(self, ScoredList into, Py_ssize_t start, Py_ssize_t stop) except -1:
        cdef char[DIGITS_MAX] buffer
        cdef const char* text
        cdef Cursor cursor
        cdef Py_ssize_t size, _
        if start < stop:
            seek(self, &cursor, start, stop - start)
        for _ in range(start, stop):
            size = entry_text(cursor.at, buffer, &text)
            into.add_text(text, size, 0)
            advance(&cursor)
        return 0

    cpdef int write_range(self, ReplyBuilder out, Py_ssize_t first, Py_ssize_t count, bint reverse) except -1:
        cdef char[DIGITS_MAX] buffer
        cdef const char* text
        cdef Cursor cursor
        cdef Py_ssize_t size, _
        if count > 0:
            seek(self, &cursor, first, 1 if reverse else count)
        for _ in range(count):
            size = entry_text(cursor.at, buffer, &text)
            out.bulk_at(text, size)
            if reverse:
                retreat(&cursor)
            else:
                advance(&cursor)
        return 0

    def write_nodes(self, writer, Py_ssize_t plain_bytes):
        # The nodes do not follow the blocks, so that a payload depends only on the list's content.
        cdef Py_ssize_t left = self._count, changes = self._changes, count, size
        cdef Cursor cursor, start
        cdef list nodes = []
        if left:
            seek(self, &start, 0, left)
            cursor = start
        while left:
            count = next_node(&cursor, left, plain_bytes, &size)
            nodes.append((count, size))
            if not count:
                advance(&cursor)
            left -= max(count, 1)
        writer.length(len(nodes))
        for count, size in nodes:
            writer.length(NODE_PACKED if count else NODE_PLAIN)
            writer.string(take_listpack(&start, count, size) if count else entry_object(start.at))
            if not count:
                advance(&start)
            yield
            if self._changes != changes:
                raise RuntimeError("list changed during iteration")

    cdef void prefetch(self, bytes member, int step) noexcept:
        if self._count and step == 0:
            fetch(self._first)
            fetch(self._last)
        elif self._count and step == 1:
            fetch(begin_of(self._first))
            fetch(end_of(self._last) - 1)

    def free_some(self, Py_ssize_t count):
        self.drop_end(count, left=False)

    def relocate(self, Relocator relocator, Py_ssize_t left):
        """Defragments the next few blocks, and returns how many of `left` elements remain to be visited."""
        cdef Block* block
        if left == PY_SSIZE_T_MAX:
            self._bookmark, left = self._first, self._count
        while self._bookmark != NULL and left > 0:
            block = self._bookmark
            self._bookmark = block.next
            left -= block.count
            if relocator.should_move(block) or has_gap(block):
                relocator.count_move(used_by(block))
                resized(self, block, used_by(block), left=False)
            if relocator.budget <= 0:
                return max(0, left)
        return 0

    def allocations(self):
        cdef Py_ssize_t own = Py_TYPE(self).tp_basicsize + 15 & ~15
        return self._small_blocks + 1, self._small_bytes + own, self._large_bytes
