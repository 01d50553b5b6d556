# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of table.py, the hash table of one slot.

Like a dict, a table keeps an array of cells in insertion order. A short array is searched linearly, and a
longer one has a hash index. A large table is split into 16 sub-tables, and those again, so that no resize
takes long.

The expiry index has nothing per key. Each block of 16 cells, and each table, has a lower bound on its keys'
expiry times. Extending or removing a TTL leaves the bounds valid, and due() tightens those that have passed.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.list cimport PyList_GET_ITEM
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject, PyObject_Hash, PyTypeObject
from cpython.tuple cimport PyTuple_GET_ITEM
from libc.limits cimport LLONG_MAX
from libc.string cimport memcmp, memcpy, memset

from starling.cluster.store.key_entry cimport (
    ADDRESS_BITS, CACHE_LINE_BYTES, FAR_EXPIRY, allocate, capacity_for, collection_in, copy_of, decref,
    destroy, entry_of, fetch, incref, keep, key_of, key_size, name_of, new_entry, put_in, store_expiry,
    stored_expiry, value_of
)
from starling.cluster.store.relocator cimport Relocator

cdef enum:
    DRAWN_MAX = 4096
    UNUSED_BYTES_MAX = 48  # a key is reallocated if a new value leaves more space than this
    CAPACITY_MIN = 3
    CAPACITY_MAX = 40_000  # the index has at most 65536 buckets of two bytes
    LISTED_MAX = 40  # a table with a larger capacity has a hash index
    BLOCK = 16  # cells per expiry bound
    TOMBSTONE = 1  # a bucket of the index is 0, TOMBSTONE, or a cell's position + FIRST
    FIRST = 2
    TAG_SHIFT = ADDRESS_BITS
    WHOLE_MAX = 8192  # a table with more keys is split
    PARTS = 16
    PART_BITS = 4
    DEPTH_MAX = 4
    BLOCK_BITS = 12  # the number of a block of cells in a scan cursor
    DRAW_TRIES = 8
    AHEAD = 4  # iteration prefetches this many entries ahead

DRAWN_SLOT_MAX = DRAWN_MAX
NEVER_MS = LLONG_MAX


cdef inline Cell cell_for(KeyData* data, size_t hash) noexcept:
    return <Cell>hash << TAG_SHIFT | <size_t>data


cdef inline bint has_tag(Cell cell, size_t hash) noexcept:
    return cell >> TAG_SHIFT == <unsigned short>hash


cdef inline bint holds_key(Cell cell, size_t hash, bytes key) noexcept:
    return (
        has_tag(cell, hash)
        and cell != 0
        and key_size(data_in(cell)) == PyBytes_GET_SIZE(key)
        and not memcmp(key_of(data_in(cell)), PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key))
    )


cdef inline Py_ssize_t blocks_for(Py_ssize_t cells) noexcept:
    return (cells + BLOCK - 1) // BLOCK


cdef inline long long* bounds_of(Slot table) noexcept:
    return <long long*>(table._cells + table._capacity)


cdef inline unsigned short* index_of(Slot table) noexcept:
    return <unsigned short*>(bounds_of(table) + blocks_for(table._capacity))


cdef inline Py_ssize_t table_bytes(Py_ssize_t capacity, Py_ssize_t mask) noexcept:
    return sizeof(Cell) * (capacity + blocks_for(capacity)) + (sizeof(short) * (mask + 1) if mask else 0)


cdef inline PyObject* part_for(Slot table, size_t hash) noexcept:
    """Returns the sub-table for a hash. It is chosen by bits above those that the cells keep."""
    return PyTuple_GET_ITEM(table._parts, hash >> (16 + PART_BITS * table._depth) & (PARTS - 1))


cdef inline PyObject* leaf_for(PyObject* table, size_t hash) noexcept:
    while (<Slot>table)._parts is not None:
        table = part_for(<Slot>table, hash)
    return table


cdef inline void index_cell(Slot table, Py_ssize_t position) noexcept:
    """Enters a cell into the hash index, in the first free bucket (linear probing)."""
    cdef unsigned short* index = index_of(table)
    cdef unsigned int at = table._cells[position] >> TAG_SHIFT & table._mask
    while index[at] > TOMBSTONE:
        at = at + 1 & table._mask
    index[at] = position + FIRST


cdef inline void lower_bound(Slot table, Py_ssize_t position, long long at_ms) noexcept:
    bounds_of(table)[position // BLOCK] = min(bounds_of(table)[position // BLOCK], at_ms)


@cython.final
@cython.no_gc
cdef class Slot:
    def __cinit__(self):
        self.earliest_ms = LLONG_MAX

    def __dealloc__(self):
        cdef Py_ssize_t at
        for at in range(self._used):
            if self._cells[at]:
                decref(data_in(self._cells[at]))
        PyMem_Free(self._cells)

    cdef Cell* _find(self, bytes key, size_t hash) noexcept:
        """Returns the key's cell in a table that is not split, or NULL if the key is missing."""
        cdef unsigned int at
        cdef unsigned short* index
        if not self._mask:
            for at in range(self._used):
                if holds_key(self._cells[at], hash, key):
                    return &self._cells[at]
            return NULL
        index, at = index_of(self), hash & self._mask
        while index[at]:
            if index[at] != TOMBSTONE and holds_key(self._cells[index[at] - FIRST], hash, key):
                return &self._cells[index[at] - FIRST]
            at = at + 1 & self._mask
        return NULL

    cdef void fetch_cell(self, size_t hash) noexcept:
        """Prefetches the memory at which the search for a key with this hash starts."""
        cdef PyObject* leaf = leaf_for(<PyObject*>self, hash)
        cdef Py_ssize_t at = 0
        if (<Slot>leaf)._mask:
            fetch(index_of(<Slot>leaf) + (hash & (<Slot>leaf)._mask))
            return
        while at < (<Slot>leaf)._used:
            fetch((<Slot>leaf)._cells + at)
            at += CACHE_LINE_BYTES // sizeof(Cell)

    cdef KeyData* likely_entry(self, size_t hash) noexcept:
        """Guesses the entry of the key with this hash, for prefetching. The result may be wrong or NULL.

        It compares no key names, because reading one would cause the cache miss that prefetching avoids.
        """
        cdef Slot leaf = <Slot>leaf_for(<PyObject*>self, hash)
        cdef unsigned short* index
        cdef unsigned int at
        if not leaf._mask:
            for at in range(leaf._used):
                if has_tag(leaf._cells[at], hash):
                    return data_in(leaf._cells[at])
            return NULL
        index, at = index_of(leaf), hash & leaf._mask
        while index[at]:
            if index[at] != TOMBSTONE and has_tag(leaf._cells[index[at] - FIRST], hash):
                return data_in(leaf._cells[index[at] - FIRST])
            at = at + 1 & leaf._mask
        return NULL

    cpdef KeyEntry get(self, bytes key):
        cdef size_t hash
        cdef Cell* found
        if not self.count:
            return None
        hash = PyObject_Hash(key)
        found = (<Slot>leaf_for(<PyObject*>self, hash))._find(key, hash)
        return None if found == NULL else entry_of(data_in(found[0]))

    cpdef KeyEntry add(self, bytes key, object value, long long expire_ms, long long access_ms):
        cdef KeyEntry entry = new_entry(key, value, expire_ms, access_ms)
        self._insert(entry.data, PyObject_Hash(key))
        return entry

    cdef int _insert(self, KeyData* data, size_t hash) except -1:
        cdef long long at_ms = stored_expiry(data)
        if self._parts is None and self.count >= WHOLE_MAX and self._depth < DEPTH_MAX:
            self._split()
        if self._parts is not None:
            (<Slot>part_for(self, hash))._insert(data, hash)
        else:
            if self._used == self._capacity:
                self._resize(self.count + self.count // 4 + CAPACITY_MIN)
            incref(data)
            self._cells[self._used] = cell_for(data, hash)
            if self._mask:
                index_cell(self, self._used)
            if at_ms:
                lower_bound(self, self._used, min(at_ms, LLONG_MAX - 1))
            self._used += 1
        if at_ms:
            self.expiring += 1
            self.earliest_ms = min(self.earliest_ms, at_ms)
        self.count += 1
        self._changes += 1
        return 0

    cdef int _split(self) except -1:
        cdef Slot whole = Slot(), part
        cdef Py_ssize_t at
        whole._depth, whole._parts = self._depth, tuple([Slot() for at in range(PARTS)])
        for part in whole._parts:
            part._depth = self._depth + 1
        for at in range(self._used):
            if at + AHEAD < self._used:
                fetch(data_in(self._cells[at + AHEAD]))
            if self._cells[at]:
                whole._insert(data_in(self._cells[at]), PyObject_Hash(name_of(data_in(self._cells[at]))))
        # The exchange comes last, so that a failed allocation changes nothing. `whole` frees the old cells.
        self._parts, whole._parts = whole._parts, None
        whole._cells, whole._used = self._cells, self._used
        self._cells, self._mask, self._capacity, self._used = NULL, 0, 0, 0
        return 0

    cpdef KeyEntry pop(self, bytes key):
        cdef size_t hash = PyObject_Hash(key)
        cdef Cell* found
        cdef unsigned int at
        cdef KeyEntry entry
        cdef Slot part
        if self._parts is not None:
            part = <Slot>part_for(self, hash)
            entry = part.pop(key)
            if not part.count & (part.count - 1):
                part.shrink()
        else:
            found = self._find(key, hash)
            if found == NULL:
                raise KeyError(key)
            entry = KeyEntry.__new__(KeyEntry)
            entry.data = data_in(found[0])  # it takes over the table's reference
            found[0] = 0
            if self._mask:
                at = hash & self._mask
                while index_of(self)[at] != found - self._cells + FIRST:
                    at = at + 1 & self._mask
                index_of(self)[at] = TOMBSTONE
            elif found == self._cells + self._used - 1:
                self._used -= 1
        if entry.data.expire_ms and self.expiring:
            self.expiring -= 1
        self.count -= 1
        self._changes += 1
        return entry

    cpdef object overwrite(self, bytes key, KeyEntry entry, object value):
        cdef KeyData* old = entry.data
        cdef KeyData* moved
        cdef Py_ssize_t capacity = capacity_for(PyBytes_GET_SIZE(key), value)
        cdef size_t hash
        cdef Cell* found
        # The key can move only if nothing but the table and `entry` refers to it.
        if (
            0 <= <Py_ssize_t>old.capacity - capacity <= UNUSED_BYTES_MAX
            or old.references != 2
            or old.expire_ms == FAR_EXPIRY
        ):
            return put_in(entry, value)
        hash = PyObject_Hash(key)
        found = (<Slot>leaf_for(<PyObject*>self, hash))._find(key, hash)
        if found == NULL or data_in(found[0]) != old:
            raise KeyError(key)
        collection = collection_in(entry)
        moved = allocate(PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key), capacity)
        moved[0] = old[0]
        moved.capacity, moved._text_bytes = capacity, 0
        found[0], entry.data = cell_for(moved, hash), moved
        keep(moved, value)
        destroy(old)
        return collection

    cpdef int set_expiry(self, bytes key, KeyEntry entry, long long at_ms) except -2:
        cdef long long old_ms = stored_expiry(entry.data)
        cdef int change = (at_ms != 0) - (old_ms != 0)
        cdef Slot table = self
        cdef size_t hash
        cdef Cell* found
        store_expiry(entry.data, at_ms)
        if not change and at_ms >= old_ms:
            return 0
        if change < 0 and not self.expiring:  # the TTL was assigned to the entry directly
            return 0
        hash = PyObject_Hash(key)
        while True:
            if table.expiring or change > 0:
                table.expiring += change
            if at_ms:
                table.earliest_ms = min(table.earliest_ms, at_ms)
            if table._parts is None:
                break
            table = <Slot>part_for(table, hash)
        found = table._find(key, hash)
        if at_ms and found != NULL:
            lower_bound(table, found - table._cells, min(at_ms, LLONG_MAX - 1))
        return change

    cpdef Py_ssize_t due(self, long long now_ms, Py_ssize_t budget, list found) except -1:
        cdef long long earliest_ms = LLONG_MAX
        cdef Py_ssize_t block
        cdef Slot part
        if self.earliest_ms >= now_ms:
            return budget
        if self._parts is not None:
            for part in self._parts:
                if budget:
                    budget = part.due(now_ms, budget, found)
                earliest_ms = min(earliest_ms, part.earliest_ms)
        for block in range(blocks_for(self._capacity)):
            if budget and bounds_of(self)[block] < now_ms:
                budget = take_due(self, block, now_ms, budget, found)
            earliest_ms = min(earliest_ms, bounds_of(self)[block])
        self.earliest_ms = earliest_ms
        return budget

    cpdef int list_keys(self, list found, long long alive_at_ms=0, bint expiring_only=False) except -1:
        cdef Py_ssize_t at
        cdef long long at_ms
        cdef Slot part
        if self._parts is not None:
            for part in self._parts:
                part.list_keys(found, alive_at_ms, expiring_only)
        for at in range(self._used):
            if at + AHEAD < self._used:
                fetch(data_in(self._cells[at + AHEAD]))
            if self._cells[at] and not (expiring_only and bounds_of(self)[at // BLOCK] == LLONG_MAX):
                at_ms = stored_expiry(data_in(self._cells[at]))
                if not 0 < at_ms < alive_at_ms and (at_ms or not expiring_only):
                    found.append(name_of(data_in(self._cells[at])))
        return 0

    def scan(self, unsigned long long cursor, Py_ssize_t count):
        # The sub-tables are visited in order, and each from its last cell to its first: a resize moves cells
        # only toward the start, so none is missed. A sub-table that was split meanwhile is begun again.
        # Above the block, the cursor has the path to a sub-table after a leading 1, so it grows with the depth.
        cdef Py_ssize_t position = (cursor & ((1 << BLOCK_BITS) - 1)) * BLOCK, depth = 0
        cdef size_t path = cursor >> BLOCK_BITS, shift = PART_BITS * DEPTH_MAX
        cdef list found = []
        cdef Slot table = self
        while depth < DEPTH_MAX and path >> PART_BITS * (depth + 1):
            depth += 1
        path = path << PART_BITS * (DEPTH_MAX - depth) & ((1 << shift) - 1)
        while table._parts is not None:
            shift -= PART_BITS
            table = <Slot>PyTuple_GET_ITEM(table._parts, path >> shift & (PARTS - 1))
        if not position or position > table._used or depth != table._depth:
            position = table._used
        while position and (len(found) < count or position % BLOCK):
            position -= 1
            if position >= AHEAD:
                fetch(data_in(table._cells[position - AHEAD]))
            if table._cells[position]:
                found.append(name_of(data_in(table._cells[position])))
        path, depth = (path >> shift) + (position == 0), table._depth
        if path >> PART_BITS * depth:
            return 0, found
        return (1 << PART_BITS * depth | path) << BLOCK_BITS | position // BLOCK, found

    cpdef list draw(self, random, Py_ssize_t count, bint expiring_only=False):
        cdef list found = []
        cdef KeyData* data
        cdef Py_ssize_t _
        for _ in range(count):
            data = self._drawn(random, expiring_only)
            if data != NULL:
                found.append(name_of(data))
        return found

    cdef KeyData* _drawn(self, random, bint expiring_only) except? NULL:
        cdef Py_ssize_t size = self.expiring if expiring_only else self.count, at = 0, tries = 0
        cdef Slot part
        if not size:
            return NULL
        if self._parts is not None:
            at = <Py_ssize_t>(<double>random.random() * size)
            for part in self._parts:
                at -= part.expiring if expiring_only else part.count
                if at < 0:
                    return part._drawn(random, expiring_only)
            return NULL
        while self._used and (tries < DRAW_TRIES or not expiring_only):
            tries += 1
            at = <Py_ssize_t>(<double>random.random() * self._used)
            if self._cells[at] and (not expiring_only or data_in(self._cells[at]).expire_ms):
                return data_in(self._cells[at])
        # Few keys have a TTL here, so take the next one that has.
        for tries in range(self._used):
            at = at + 1 if at + 1 < self._used else 0
            if bounds_of(self)[at // BLOCK] != LLONG_MAX and self._cells[at]:
                if data_in(self._cells[at]).expire_ms:
                    return data_in(self._cells[at])
        return NULL

    def free_some(self, Py_ssize_t count):
        cdef list taken = []
        cdef Slot part
        cdef KeyEntry entry
        if self._parts is not None:
            for part in self._parts:
                if part.count and len(taken) < count:
                    taken += part.free_some(count - len(taken))
        while self._used and len(taken) < count:
            if self._cells[self._used - 1]:
                entry = KeyEntry.__new__(KeyEntry)
                entry.data = data_in(self._cells[self._used - 1])
                self._cells[self._used - 1] = 0
                taken.append(entry)
            self._used -= 1
        self.count -= len(taken)
        self._changes += 1
        if not self._used:
            PyMem_Free(self._cells)
            self._cells, self._mask, self._capacity = NULL, 0, 0
        return taken

    cdef int _resize(self, Py_ssize_t capacity) except -1:
        """Reallocates the table for `capacity` keys, closing the gaps that deleted keys have left."""
        cdef Py_ssize_t buckets = 1, used = self._used, at
        cdef Cell* old_cells = self._cells
        cdef long long* old_bounds = bounds_of(self)
        cdef Cell* cells = NULL
        while capacity > LISTED_MAX and buckets * 3 < capacity * 4:
            buckets *= 2
        if capacity <= CAPACITY_MAX:
            cells = <Cell*>PyMem_Malloc(table_bytes(capacity, buckets - 1))
        if cells == NULL:
            raise MemoryError
        self._cells, self._mask, self._capacity, self._used = cells, buckets - 1, capacity, 0
        for at in range(blocks_for(capacity)):
            bounds_of(self)[at] = LLONG_MAX
        if self._mask:
            memset(index_of(self), 0, sizeof(short) * buckets)
        for at in range(used):
            if old_cells[at]:
                cells[self._used] = old_cells[at]
                lower_bound(self, self._used, old_bounds[at // BLOCK])
                if self._mask:
                    index_cell(self, self._used)
                self._used += 1
        PyMem_Free(old_cells)
        self._changes += 1
        return 0

    cpdef shrink(self):
        if self._parts is None and self._capacity > 2 * self.count + CAPACITY_MIN:
            self._resize(self.count + 1)

    def relocate_key(self, Relocator relocator, bytes key):
        """Defragments a key, but not its value, and the table that it is in. Returns its entry, or None."""
        cdef size_t hash = PyObject_Hash(key)
        cdef Slot leaf = <Slot>leaf_for(<PyObject*>self, hash)
        cdef Cell* found
        cdef KeyData* data
        if leaf._capacity > leaf.count + leaf.count // 2 + CAPACITY_MIN:
            leaf._resize(leaf.count + leaf.count // 8 + 1)
        elif leaf._cells != NULL and relocator.is_misplaced(leaf._cells):
            leaf._cells = <Cell*>relocator.move(leaf._cells, table_bytes(leaf._capacity, leaf._mask))
        found = leaf._find(key, hash)
        if found == NULL:
            return None
        data = data_in(found[0])
        if relocator.should_move(data) and data.references == 1:
            found[0] = cell_for(successor(data), hash)
            relocator.count_move(value_of(data) - <char*>data + <Py_ssize_t>data.capacity)
            destroy(data)
        return entry_of(data_in(found[0]))

    def __sizeof__(self):
        if self._parts is not None:
            return (<PyTypeObject*>Slot).tp_basicsize + sum([part.__sizeof__() for part in self._parts])
        return (<PyTypeObject*>Slot).tp_basicsize + table_bytes(self._capacity, self._mask)

    def __len__(self):
        return self.count

    def __contains__(self, bytes key):
        return self.get(key) is not None

    def __getitem__(self, bytes key):
        entry = self.get(key)
        if entry is None:
            raise KeyError(key)
        return entry

    def __iter__(self):
        for key, _ in self._items(copies=False):
            yield key

    def items(self):
        return self._items(copies=False)

    def read_items(self):
        return self._items(copies=True)

    @cython.always_allow_keywords(True)
    def _items(self, bint copies):
        cdef unsigned int at = 0, changes = self._changes
        cdef KeyData* data
        if self._parts is not None:
            for part in self._parts:
                yield from part._items(copies)
        while at < self._used:
            if at + AHEAD < self._used:
                fetch(data_in(self._cells[at + AHEAD]))
            data = data_in(self._cells[at])
            if data != NULL:
                yield name_of(data), copy_of(data) if copies else entry_of(data)
                if self._changes != changes:
                    raise RuntimeError("slot changed during iteration")
            at += 1


cdef KeyData* successor(KeyData* old) except NULL:
    """Returns a copy of a key that has taken over its value."""
    cdef KeyData* moved = allocate(key_of(old), key_size(old), old.capacity)
    try:
        store_expiry(moved, stored_expiry(old))  # A far expiry is kept by address.
    except MemoryError:
        destroy(moved)
        raise
    moved[0] = old[0]
    memcpy(value_of(moved), value_of(old), old.capacity)
    old._text_bytes = 0
    return moved


cdef Py_ssize_t take_due(
    Slot table, Py_ssize_t block, long long now_ms, Py_ssize_t budget, list found
) except -1:
    """Appends a block's expired keys to `found` and recomputes its bound. Returns the unused budget."""
    cdef Py_ssize_t end = min(<Py_ssize_t>table._used, (block + 1) * BLOCK), left = budget, at
    cdef long long bound = LLONG_MAX, at_ms
    for at in range(block * BLOCK, end):
        fetch(data_in(table._cells[at]))
    for at in range(block * BLOCK, end):
        at_ms = stored_expiry(data_in(table._cells[at])) if table._cells[at] else 0
        if at_ms and at_ms < now_ms and left:
            found.append(name_of(data_in(table._cells[at])))
            left -= 1
        elif at_ms:
            bound = min(bound, at_ms, LLONG_MAX - 1)  # LLONG_MAX says that no key has a TTL
    bounds_of(table)[block] = bound
    return min(left, budget - 1)


cpdef list gather(list slots, random, Py_ssize_t count, long long before_ms, bint expiring_only=False):
    """Samples up to `count` (key, KeyEntry) pairs from consecutive slots for eviction, as in table.py.

    It prefetches all the slots' arrays, and then all their entries, so that the cache misses overlap.
    """
    cdef list whole = [], found = []
    cdef Slot slot, last = None
    cdef KeyData* data
    cdef Py_ssize_t at, size
    for at in range(len(slots)):
        fetch(&(<Slot>PyList_GET_ITEM(slots, at))._cells)
    for slot in slots:
        size = 0 if slot.is_hidden else slot.expiring if expiring_only else slot.count
        if size > count or (size and slot._parts is not None):
            last = slot if size <= DRAWN_MAX else None
            break
        if size:
            count -= size
            fetch(slot._cells)
            whole.append(slot)
    for slot in whole:
        for at in range(slot._used):
            fetch(data_in(slot._cells[at]))
    for slot in whole:
        for at in range(slot._used):
            if slot._cells[at] and not (expiring_only and bounds_of(slot)[at // BLOCK] == LLONG_MAX):
                add_if_idle(found, data_in(slot._cells[at]), before_ms, expiring_only)
    if last is not None:
        for at in range(count):
            data = last._drawn(random, expiring_only)
            if data != NULL:
                add_if_idle(found, data, before_ms, expiring_only)
    return found


cdef inline int add_if_idle(list found, KeyData* data, long long before_ms, bint expiring_only) except -1:
    if (<long long>data.access_ms < before_ms or not found) and (data.expire_ms or not expiring_only):
        found.append((name_of(data), entry_of(data)))
    return 0
