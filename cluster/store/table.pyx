# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of table.py, the hash table of one slot. It needs half the memory of a dict.

A KeyEntry is a single allocation: its numeric fields, the key, and then the value. A short string is stored
inline and anything else as a pointer. For a small collection the pointer leads to serialized elements; no
Python object exists, and each lookup creates a handle (CollectionView).

Like a dict, a slot keeps an array of cells (KeyEntry pointer and key hash) in insertion order. A short array
is searched linearly, which costs one cache miss, and a longer one has a hash index. A large slot is split
into sub-tables, because resizing a single table takes 40 ms at 700,000 keys.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_GET_ITEM, PyList_GET_SIZE
from cpython.mem cimport PyMem_Calloc, PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject, PyObject_Hash, PyTypeObject
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.string cimport memcmp, memcpy

from starling.cluster.store.values.large cimport LargeCollection

cdef extern from "Python.h":
    void* PyObject_Malloc(size_t size)
    PyObject* PyObject_Init(void* memory, PyTypeObject* kind)

INITIAL_FREQUENCY = 5
IS_PACKED = True
DRAWN_SLOT_MAX = 4096

cdef enum:
    STEP_BYTES = 4
    TEXT_BYTES_MAX = 255 * STEP_BYTES  # a longer string is kept as an object
    COPIED_BYTES_MAX = 1 << 16  # above this, copying costs more than dirtying one page
    CAPACITY_MIN = 4
    LISTED_MAX = 24  # a table with a larger capacity has a hash index
    TOMBSTONE = 1
    FIRST = 2
    SHORT_MAX = 0xFFF0  # index buckets have two bytes up to this capacity, and four above
    WHOLE_MAX = 1 << 15  # a slot with more keys is split
    PARTS = 1 << 8
    PART_SHIFT = 24
    AHEAD = 3  # iteration prefetches this many entries ahead


cdef list kinds = []
cdef tuple NO_ARGUMENTS = ()


def register_packed_type(kind):
    kinds.append(kind)


cdef short code_of(kind) noexcept:
    """Returns the negative type tag that marks a KeyEntry as holding a serialized collection of class `kind`.

    Returns the tag AN_OBJECT if the class was not registered with register_packed_type().
    """
    cdef short at
    for at in range(PyList_GET_SIZE(kinds)):
        if PyList_GET_ITEM(kinds, at) == <PyObject*>kind:
            return PACKED - at
    return AN_OBJECT


@cython.freelist(16)
@cython.no_gc
cdef class CollectionView:
    def __init__(self):
        self._home = new_entry(b"", b"", 0, 0)
        # an unregistered type is packed only in its private entry
        self._code = min(code_of(type(self)), <short>PACKED)
        empty(self._home, self._code)

    def __eq__(self, other):
        return isinstance(other, CollectionView) and (<CollectionView>other)._home is self._home

    cdef int move_to(self, KeyEntry home) except -1:
        cdef KeyEntry old = self._home
        if old is not home:
            empty(home, self._code)
            if old._text_bytes < 0:
                memcpy(value_of(home), value_of(old), POINTER_BYTES)
                home._text_bytes = old._text_bytes
                empty(old, self._code)
            self._home = home
        return 0


cdef CollectionView view_of(KeyEntry entry, kind, short code):
    cdef CollectionView created = <CollectionView>(<PyTypeObject*>kind).tp_new(
        kind, <PyObject*>NO_ARGUMENTS, NULL
    )
    created._home, created._code = entry, code
    return created


cdef void empty(KeyEntry entry, short code) noexcept:
    """Sets a key's value to an empty collection with the type tag `code`, without freeing the previous
    value.
    """
    cdef void* nothing = NULL
    entry._text_bytes = code
    memcpy(value_of(entry), &nothing, POINTER_BYTES)


cdef int keep(KeyEntry entry, value) except -1:
    """Stores a key's value, inline if it is a string that fits, without freeing the previous value."""
    cdef void* kept = <void*>value
    if type(value) is bytes and PyBytes_GET_SIZE(value) <= entry._capacity * STEP_BYTES:
        entry._text_bytes = PyBytes_GET_SIZE(value)
        memcpy(value_of(entry), PyBytes_AS_STRING(value), entry._text_bytes)
    elif isinstance(value, CollectionView) and code_of(type(value)) != AN_OBJECT:
        (<CollectionView>value).move_to(entry)
    else:
        Py_INCREF(value)
        entry._text_bytes = AN_OBJECT
        memcpy(value_of(entry), &kept, POINTER_BYTES)
    return 0


cdef void release(short code, void* held) noexcept:
    """Frees a key's former value `held`.

    The type tag `code` says whether `held` points to a Python object or to a serialized collection.
    """
    if code == AN_OBJECT:
        Py_DECREF(<object>held)
    elif code < 0:
        PyMem_Free(held)


@cython.final
@cython.no_gc
cdef class KeyEntry:
    @property
    def value(self):
        return value_in(self)

    @value.setter
    def value(self, value):
        put_in(self, value)

    def __sizeof__(self):
        return value_of(self) - <char*><void*>self + self._capacity * STEP_BYTES

    def __dealloc__(self):
        release(self._text_bytes, held_in(self))


cpdef object value_in(KeyEntry entry):
    if entry._text_bytes >= 0:
        return PyBytes_FromStringAndSize(value_of(entry), entry._text_bytes)
    if entry._text_bytes <= PACKED:
        return view_of(entry, kinds[PACKED - entry._text_bytes], entry._text_bytes)
    value = <object>held_in(entry)
    if type(value) is not LargeCollection:
        return value
    return view_of(entry, (<LargeCollection>value).kind, code_of((<LargeCollection>value).kind))


cpdef put_in(KeyEntry entry, object value):
    cdef short code = entry._text_bytes
    cdef void* held = held_in(entry)
    old = collection_in(entry)
    if not isinstance(value, CollectionView) or (<CollectionView>value)._home is not entry:
        keep(entry, value)
        release(code, held)
    return old


cpdef object collection_in(KeyEntry entry):
    if entry._text_bytes != AN_OBJECT:
        return None
    value = <object>held_in(entry)
    return None if isinstance(value, (bytes, bytearray)) else value


cdef KeyEntry new_entry(bytes key, value, long long expire_ms, long long access_ms):
    cdef Py_ssize_t key_bytes = PyBytes_GET_SIZE(key), capacity = POINTER_BYTES
    cdef void* memory
    cdef KeyEntry entry
    if type(value) is bytes and POINTER_BYTES < PyBytes_GET_SIZE(value) <= TEXT_BYTES_MAX:
        capacity = (PyBytes_GET_SIZE(value) + STEP_BYTES - 1) // STEP_BYTES * STEP_BYTES
    memory = PyObject_Malloc(<size_t>key_of(<KeyEntry>NULL) + key_bytes + capacity)
    if memory == NULL:
        raise MemoryError
    entry = <KeyEntry>PyObject_Init(memory, <PyTypeObject*>KeyEntry)
    Py_DECREF(entry)  # PyObject_Init() and the cast each added a reference
    entry._key_bytes, entry._capacity = key_bytes, capacity // STEP_BYTES
    entry.expire_ms, entry.access_ms, entry.frequency = expire_ms, access_ms, INITIAL_FREQUENCY
    memcpy(key_of(entry), PyBytes_AS_STRING(key), key_bytes)
    keep(entry, value)
    return entry


cdef KeyEntry copy_of(KeyEntry entry):
    """Copies a KeyEntry, without the key name, for a forked child that must not write to the original's
    memory.

    Large strings and large collections are shared, not copied.
    """
    cdef KeyEntry created = new_entry(b"", b"", entry.expire_ms, entry.access_ms)
    cdef void* held = held_in(entry)
    cdef void* data = NULL
    created.frequency = entry.frequency
    if entry._text_bytes >= 0:
        keep(created, value_in(entry))
    elif entry._text_bytes <= PACKED:
        if held != NULL:
            data = PyMem_Malloc((<PackedData*>held).end)
            if data == NULL:
                raise MemoryError
            memcpy(data, held, (<PackedData*>held).end)
        created._text_bytes = entry._text_bytes
        memcpy(value_of(created), &data, POINTER_BYTES)
    elif PyBytes_CheckExact(<object>held) and PyBytes_GET_SIZE(<object>held) <= COPIED_BYTES_MAX:
        keep(
            created,
            PyBytes_FromStringAndSize(PyBytes_AS_STRING(<object>held), PyBytes_GET_SIZE(<object>held))
        )
    else:
        keep(created, <object>held)
    return created


cdef inline bint holds_key(Cell* cell, unsigned int hash, bytes key) noexcept:
    return (
        cell.hash == hash
        and cell.entry != NULL
        and (<KeyEntry>cell.entry)._key_bytes == PyBytes_GET_SIZE(key)
        and not memcmp(key_of(<KeyEntry>cell.entry), PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key))
    )


cdef inline Py_ssize_t number_bytes(unsigned int capacity) noexcept:
    return sizeof(unsigned short) if capacity <= SHORT_MAX else sizeof(unsigned int)


cdef inline unsigned int number_at(void* index, unsigned int capacity, unsigned int at) noexcept:
    return (<unsigned short*>index)[at] if capacity <= SHORT_MAX else (<unsigned int*>index)[at]


cdef inline void set_bucket(
    void* index, unsigned int capacity, unsigned int at, unsigned int number
) noexcept:
    if capacity <= SHORT_MAX:
        (<unsigned short*>index)[at] = <unsigned short>number
    else:
        (<unsigned int*>index)[at] = number


cdef inline void index_cell(
    void* index, unsigned int capacity, unsigned int mask, unsigned int hash, unsigned int number
) noexcept:
    """Inserts `number`, which refers to a key's position in the slot's array, into the slot's hash index.

    It takes the first free bucket from `hash` on (linear probing).
    """
    cdef unsigned int at = hash & mask
    while number_at(index, capacity, at) > TOMBSTONE:
        at = at + 1 & mask
    set_bucket(index, capacity, at, number)


@cython.final
cdef class Slot:
    def __dealloc__(self):
        cdef unsigned int at
        for at in range(self._used):
            if self._cells[at].entry != NULL:
                Py_DECREF(<object>self._cells[at].entry)
        PyMem_Free(self._cells)
        PyMem_Free(self._index)
        if self._parts != NULL:
            for at in range(PARTS):
                Py_DECREF(<object>self._parts[at])
            PyMem_Free(self._parts)

    cdef Slot _part(self, unsigned int hash):
        return <Slot>self._parts[hash >> PART_SHIFT]

    cdef int _split(self) except -1:
        cdef void** parts = <void**>PyMem_Calloc(PARTS, sizeof(void*))
        cdef unsigned int at
        cdef Slot part
        if parts == NULL:
            raise MemoryError
        for at in range(PARTS):
            part = Slot()
            Py_INCREF(part)
            parts[at] = <void*>part
        self._parts = parts
        for at in range(self._used):
            if self._cells[at].entry != NULL:
                self._part(self._cells[at].hash)._insert(
                    <KeyEntry>self._cells[at].entry, self._cells[at].hash
                )
                Py_DECREF(<object>self._cells[at].entry)
        PyMem_Free(self._cells)
        PyMem_Free(self._index)
        self._cells, self._index, self._mask, self._capacity, self._used = NULL, NULL, 0, 0, 0
        return 0

    cdef Cell* _find(self, bytes key) noexcept:
        """Returns the key's element (KeyEntry pointer and hash) in the slot's array, or NULL if the key is
        missing.
        """
        cdef unsigned int hash = <unsigned int>PyObject_Hash(key), at, number
        if not self._count:
            return NULL
        if self._index == NULL:
            for at in range(self._used):
                if holds_key(&self._cells[at], hash, key):
                    return &self._cells[at]
            return NULL
        at = hash & self._mask
        while True:
            number = number_at(self._index, self._capacity, at)
            if not number:
                return NULL
            if number != TOMBSTONE and holds_key(&self._cells[number - FIRST], hash, key):
                return &self._cells[number - FIRST]
            at = at + 1 & self._mask

    cdef void fetch_cell(self, unsigned int hash) noexcept:
        """Prefetches the memory at which the search for a key with this hash starts."""
        if self._parts != NULL:
            (<Slot>self._parts[hash >> PART_SHIFT]).fetch_cell(hash)
        elif self._index != NULL:
            fetch(<char*>self._index + (hash & self._mask) * number_bytes(self._capacity))
        elif self._used:
            fetch(self._cells)
            fetch(&self._cells[self._used // 2])
            fetch(&self._cells[self._used - 1].hash)

    cdef void* likely_entry(self, unsigned int hash) noexcept:
        """Guesses the KeyEntry of the key with this hash, for prefetching. The result may be wrong or NULL.

        It compares no key names, because reading one would cause the cache miss that prefetching avoids.
        """
        cdef unsigned int at
        if self._parts != NULL:
            return (<Slot>self._parts[hash >> PART_SHIFT]).likely_entry(hash)
        if self._index != NULL:
            at = number_at(self._index, self._capacity, hash & self._mask)
            return self._cells[at - FIRST].entry if at >= FIRST else NULL
        for at in range(self._used):
            if self._cells[at].hash == hash:
                return self._cells[at].entry
        return NULL

    cpdef KeyEntry get(self, bytes key):
        cdef Cell* found
        if self._parts != NULL:
            return self._part(<unsigned int>PyObject_Hash(key)).get(key)
        found = self._find(key)
        return None if found == NULL else <KeyEntry>found.entry

    cpdef KeyEntry add(self, bytes key, object value, long long expire_ms, long long access_ms):
        cdef KeyEntry entry = new_entry(key, value, expire_ms, access_ms)
        self._insert(entry, <unsigned int>PyObject_Hash(key))
        if self._count > WHOLE_MAX and self._parts == NULL:
            self._split()
        return entry

    cdef int _insert(self, KeyEntry entry, unsigned int hash) except -1:
        if self._parts != NULL:
            self._part(hash)._insert(entry, hash)
        else:
            if self._used == self._capacity:
                self._resize(max(CAPACITY_MIN, self._count + self._count // 2))
            Py_INCREF(entry)
            self._cells[self._used].entry = <void*>entry
            self._cells[self._used].hash = hash
            if self._index != NULL:
                index_cell(self._index, self._capacity, self._mask, hash, self._used + FIRST)
            self._used += 1
        self._count += 1
        self._changes += 1
        return 0

    cpdef KeyEntry pop(self, bytes key):
        cdef Cell* found
        cdef unsigned int at
        cdef KeyEntry entry
        cdef Slot part
        if self._parts != NULL:
            part = self._part(<unsigned int>PyObject_Hash(key))
            entry = part.pop(key)
            if not part._count & (part._count - 1):
                part.shrink()
            self._count -= 1
            self._changes += 1
            return entry
        found = self._find(key)
        if found == NULL:
            raise KeyError(key)
        entry = <KeyEntry>found.entry
        Py_DECREF(entry)
        found.entry = NULL
        if self._index != NULL:
            at = found.hash & self._mask
            while number_at(self._index, self._capacity, at) != found - self._cells + FIRST:
                at = at + 1 & self._mask
            set_bucket(self._index, self._capacity, at, TOMBSTONE)
        self._count -= 1
        self._changes += 1
        return entry

    def draw(self, random, Py_ssize_t count):
        return [self._drawn(random) for _ in range(count)]

    cdef bytes _drawn(self, random):
        cdef Cell* cell
        cdef Slot part
        while self._parts != NULL:
            part = <Slot>self._parts[<int>(<double>random.random() * PARTS)]
            if part._count:
                return part._drawn(random)
        while True:
            cell = &self._cells[<Py_ssize_t>(<double>random.random() * self._used)]
            if cell.entry != NULL:
                return PyBytes_FromStringAndSize(
                    key_of(<KeyEntry>cell.entry), (<KeyEntry>cell.entry)._key_bytes
                )

    def free_some(self, Py_ssize_t count):
        cdef list taken = []
        cdef int at = PARTS
        while self._parts != NULL and at and len(taken) < count:
            at -= 1
            taken += (<Slot>self._parts[at]).free_some(count - len(taken))
        if self._parts != NULL:
            self._count -= len(taken)
            return taken
        while self._count and len(taken) < count:
            self._used -= 1
            if self._cells[self._used].entry != NULL:
                taken.append(<KeyEntry>self._cells[self._used].entry)
                Py_DECREF(<object>self._cells[self._used].entry)
                self._cells[self._used].entry = NULL
                self._count -= 1
        return taken

    cdef int _resize(self, Py_ssize_t capacity) except -1:
        """Reallocates the slot's table for `capacity` keys, closing the gaps that deleted keys have left."""
        cdef Py_ssize_t size = 8
        cdef Cell* cells
        cdef void* index = NULL
        cdef unsigned int used = 0, cell
        while size * 2 < capacity * 3:
            size *= 2
        cells = <Cell*>PyMem_Calloc(capacity, sizeof(Cell))
        if capacity > LISTED_MAX:
            index = PyMem_Calloc(size, number_bytes(capacity))
        if cells == NULL or (index == NULL and capacity > LISTED_MAX):
            PyMem_Free(cells)
            PyMem_Free(index)
            raise MemoryError
        for cell in range(self._used):
            if self._cells[cell].entry != NULL:
                cells[used] = self._cells[cell]
                if index != NULL:
                    index_cell(index, capacity, size - 1, cells[used].hash, used + FIRST)
                used += 1
        PyMem_Free(self._cells)
        PyMem_Free(self._index)
        self._cells, self._index, self._mask = cells, index, size - 1
        self._capacity, self._used = capacity, used
        return 0

    cpdef shrink(self):
        if self._parts == NULL and self._capacity > 2 * self._count + CAPACITY_MIN:
            self._resize(self._count)

    def __sizeof__(self):
        cdef Py_ssize_t index = self._mask + 1 if self._index != NULL else 0, at
        if self._parts != NULL:
            return (<PyTypeObject*>Slot).tp_basicsize + sum([
                sizeof(void*) + (<Slot>self._parts[at]).__sizeof__() for at in range(PARTS)
            ])
        return (<PyTypeObject*>Slot).tp_basicsize + (
            sizeof(Cell) * self._capacity + number_bytes(self._capacity) * index
        )

    def __len__(self):
        return self._count

    def __contains__(self, bytes key):
        return self.get(key) is not None

    def __getitem__(self, bytes key):
        entry = self.get(key)
        if entry is None:
            raise KeyError(key)
        return entry

    def __iter__(self):
        for key, _ in self.items():
            yield key

    def items(self):
        return self._items(False)

    def read_items(self):
        return self._items(True)

    def _items(self, bint copies):
        cdef unsigned int at = 0, changes = self._changes
        cdef void* entry
        if self._parts != NULL:
            for part in [<Slot>self._parts[at] for at in range(PARTS)]:
                yield from part._items(copies)
        while at < self._used:
            if at + AHEAD < self._used:
                fetch(self._cells[at + AHEAD].entry)
                fetch(<char*>self._cells[at + AHEAD].entry + CACHE_LINE_BYTES)
            entry = self._cells[at].entry
            if entry != NULL:
                key = PyBytes_FromStringAndSize(key_of(<KeyEntry>entry), (<KeyEntry>entry)._key_bytes)
                yield key, copy_of(<KeyEntry>entry) if copies else <KeyEntry>entry
                if self._changes != changes:
                    raise RuntimeError("slot changed during iteration")
            at += 1


cpdef list gather(list slots, random, Py_ssize_t count, long long before_ms):
    """Samples up to `count` (key, KeyEntry) pairs from consecutive slots for eviction, as in table.py.

    It prefetches all the slots' arrays, and then all their entries, so that the cache misses overlap.
    """
    cdef list whole = [], drawn = [], found = []
    cdef Slot slot
    cdef KeyEntry entry
    cdef unsigned int at
    for slot in slots:
        if slot._count > count or slot._parts != NULL:
            if slot._count and slot._count <= DRAWN_SLOT_MAX:
                drawn = [slot.get(key) for key in slot.draw(random, min(count, slot._count))]
            break
        if slot._count:
            count -= slot._count
            fetch(slot._cells)
            whole.append(slot)
    for slot in whole:
        for at in range(slot._used):
            fetch(slot._cells[at].entry)
            fetch(<char*>slot._cells[at].entry + CACHE_LINE_BYTES - 1)
    for slot in whole:
        for at in range(slot._used):
            if slot._cells[at].entry != NULL:
                add_if_idle(found, <KeyEntry>slot._cells[at].entry, before_ms)
    for entry in drawn:
        add_if_idle(found, entry, before_ms)
    return found


cdef inline add_if_idle(list found, KeyEntry entry, long long before_ms):
    if entry.access_ms < before_ms or not found:
        found.append((PyBytes_FromStringAndSize(key_of(entry), entry._key_bytes), entry))
