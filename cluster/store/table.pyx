# cython: boundscheck=False, wraparound=False, cdivision=True
"""The twin of table.py: a slot's keys in half of a dict's memory, and found with fewer looks at it.

An entry is one piece of memory: its numbers, the key, and then the value: a short string as it is, anything else
as a pointer. That may be one to the words of a small collection: then there is no object, and who asks for the value
gets a view. A slot lists its entries in the order in which they have come, as a dict does, with the hash of each
key beside it. A short list is gone through, which is a single wait for memory; a longer one has an index by hash. A
large slot is made of parts that are slots themselves: to grow as one it would need 40 ms at 700,000 keys.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_GET_ITEM, PyList_GET_SIZE
from cpython.mem cimport PyMem_Calloc, PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject, PyObject_Hash, PyTypeObject
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.string cimport memcmp, memcpy

from starling.cluster.store.values.large cimport Large

cdef extern from "Python.h":
    void* PyObject_Malloc(size_t size)
    PyObject* PyObject_Init(void* memory, PyTypeObject* kind)

START = 5
IS_PACKED = True
DRAWN_SLOT_MAX = 4096

cdef enum:
    STEP_BYTES = 4
    TEXT_BYTES_MAX = 255 * STEP_BYTES  # a longer string stays an object
    COPIED_BYTES_MAX = 1 << 16  # of a longer string, the page with its count of references is a small part
    ROOM_MIN = 4
    LISTED_MAX = 24  # a slot with room for more keys has an index
    GONE = 1
    FIRST = 2
    SHORT_MAX = 0xFFF0  # up to this room the numbers in the index have two bytes, and four above
    WHOLE_MAX = 1 << 15  # a slot with more keys is split
    PARTS = 1 << 8
    PART_SHIFT = 24
    AHEAD = 3  # who goes through the entries asks for the memory of each so many before it


cdef list kinds = []
cdef tuple NO_ARGUMENTS = ()


def admit(kind):
    kinds.append(kind)


cdef short code_of(kind) noexcept:
    """What stands in Entry._text_bytes for the words of such a collection; AN_OBJECT where it is to be one."""
    cdef short at
    for at in range(PyList_GET_SIZE(kinds)):
        if PyList_GET_ITEM(kinds, at) == <PyObject*>kind:
            return WORDS - at
    return AN_OBJECT


@cython.freelist(16)
@cython.no_gc
cdef class View:
    def __init__(self):
        self._home = new_entry(b"", b"", 0, 0)
        self._code = min(code_of(type(self)), <short>WORDS)  # one that has none lies in no entry but its own
        empty(self._home, self._code)

    def __eq__(self, other):
        return isinstance(other, View) and (<View>other)._home is self._home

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


cdef View view_of(KeyEntry entry, kind, short code):
    cdef View made = <View>(<PyTypeObject*>kind).tp_new(kind, <PyObject*>NO_ARGUMENTS, NULL)
    made._home, made._code = entry, code
    return made


cdef void empty(KeyEntry entry, short code) noexcept:
    """An empty collection, whatever was there."""
    cdef void* nothing = NULL
    entry._text_bytes = code
    memcpy(value_of(entry), &nothing, POINTER_BYTES)


cdef int keep(KeyEntry entry, value) except -1:
    """Puts a value in, whatever was there."""
    cdef void* kept = <void*>value
    if type(value) is bytes and PyBytes_GET_SIZE(value) <= entry._room * STEP_BYTES:
        entry._text_bytes = PyBytes_GET_SIZE(value)
        memcpy(value_of(entry), PyBytes_AS_STRING(value), entry._text_bytes)
    elif isinstance(value, View) and code_of(type(value)) != AN_OBJECT:
        (<View>value).move_to(entry)
    else:
        Py_INCREF(value)
        entry._text_bytes = AN_OBJECT
        memcpy(value_of(entry), &kept, POINTER_BYTES)
    return 0


cdef void release(short code, void* held) noexcept:
    """Gives up what an entry had."""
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
        return value_of(self) - <char*><void*>self + self._room * STEP_BYTES

    def __dealloc__(self):
        release(self._text_bytes, held_in(self))


cpdef object value_in(KeyEntry entry):
    if entry._text_bytes >= 0:
        return PyBytes_FromStringAndSize(value_of(entry), entry._text_bytes)
    if entry._text_bytes <= WORDS:
        return view_of(entry, kinds[WORDS - entry._text_bytes], entry._text_bytes)
    value = <object>held_in(entry)
    if type(value) is not Large:
        return value
    return view_of(entry, (<Large>value).kind, code_of((<Large>value).kind))


cpdef put_in(KeyEntry entry, object value):
    cdef short code = entry._text_bytes
    cdef void* held = held_in(entry)
    old = collection_in(entry)
    if not isinstance(value, View) or (<View>value)._home is not entry:
        keep(entry, value)
        release(code, held)
    return old


cpdef object collection_in(KeyEntry entry):
    if entry._text_bytes != AN_OBJECT:
        return None
    value = <object>held_in(entry)
    return None if isinstance(value, (bytes, bytearray)) else value


cdef KeyEntry new_entry(bytes key, value, long long expire_ms, long long access_ms):
    cdef Py_ssize_t key_bytes = PyBytes_GET_SIZE(key), room = POINTER_BYTES
    cdef void* memory
    cdef KeyEntry entry
    if type(value) is bytes and POINTER_BYTES < PyBytes_GET_SIZE(value) <= TEXT_BYTES_MAX:
        room = (PyBytes_GET_SIZE(value) + STEP_BYTES - 1) // STEP_BYTES * STEP_BYTES
    memory = PyObject_Malloc(<size_t>key_of(<KeyEntry>NULL) + key_bytes + room)
    if memory == NULL:
        raise MemoryError
    entry = <KeyEntry>PyObject_Init(memory, <PyTypeObject*>KeyEntry)
    Py_DECREF(entry)  # it is counted for PyObject_Init() and for the cast
    entry._key_bytes, entry._room = key_bytes, room // STEP_BYTES
    entry.expire_ms, entry.access_ms, entry.frequency = expire_ms, access_ms, START
    memcpy(key_of(entry), PyBytes_AS_STRING(key), key_bytes)
    keep(entry, value)
    return entry


cdef KeyEntry copy_of(KeyEntry entry):
    """One without a key, made without a write to this one. A large value is the same object in both."""
    cdef KeyEntry made = new_entry(b"", b"", entry.expire_ms, entry.access_ms)
    cdef void* held = held_in(entry)
    cdef void* words = NULL
    made.frequency = entry.frequency
    if entry._text_bytes >= 0:
        keep(made, value_in(entry))
    elif entry._text_bytes <= WORDS:
        if held != NULL:
            words = PyMem_Malloc((<Words*>held).end)
            if words == NULL:
                raise MemoryError
            memcpy(words, held, (<Words*>held).end)
        made._text_bytes = entry._text_bytes
        memcpy(value_of(made), &words, POINTER_BYTES)
    elif PyBytes_CheckExact(<object>held) and PyBytes_GET_SIZE(<object>held) <= COPIED_BYTES_MAX:
        keep(made, PyBytes_FromStringAndSize(PyBytes_AS_STRING(<object>held), PyBytes_GET_SIZE(<object>held)))
    else:
        keep(made, <object>held)
    return made


cdef inline bint is_of(Place* place, unsigned int hash, bytes key) noexcept:
    """Whether the place is that key's."""
    return (
        place.hash == hash
        and place.entry != NULL
        and (<KeyEntry>place.entry)._key_bytes == PyBytes_GET_SIZE(key)
        and not memcmp(key_of(<KeyEntry>place.entry), PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key))
    )


cdef inline Py_ssize_t number_bytes(unsigned int room) noexcept:
    return sizeof(unsigned short) if room <= SHORT_MAX else sizeof(unsigned int)


cdef inline unsigned int number_at(void* index, unsigned int room, unsigned int at) noexcept:
    return (<unsigned short*>index)[at] if room <= SHORT_MAX else (<unsigned int*>index)[at]


cdef inline void note(void* index, unsigned int room, unsigned int at, unsigned int number) noexcept:
    if room <= SHORT_MAX:
        (<unsigned short*>index)[at] = <unsigned short>number
    else:
        (<unsigned int*>index)[at] = number


cdef inline void enter(
    void* index, unsigned int room, unsigned int mask, unsigned int hash, unsigned int number
) noexcept:
    """Notes a place's number where its hash leads to."""
    cdef unsigned int at = hash & mask
    while number_at(index, room, at) > GONE:
        at = at + 1 & mask
    note(index, room, at, number)


@cython.final
cdef class Slot:
    def __dealloc__(self):
        cdef unsigned int at
        for at in range(self._used):
            if self._places[at].entry != NULL:
                Py_DECREF(<object>self._places[at].entry)
        PyMem_Free(self._places)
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
            if self._places[at].entry != NULL:
                self._part(self._places[at].hash)._place(<KeyEntry>self._places[at].entry, self._places[at].hash)
                Py_DECREF(<object>self._places[at].entry)
        PyMem_Free(self._places)
        PyMem_Free(self._index)
        self._places, self._index, self._mask, self._room, self._used = NULL, NULL, 0, 0, 0
        return 0

    cdef Place* _find(self, bytes key) noexcept:
        """The key's place; NULL where it has none."""
        cdef unsigned int hash = <unsigned int>PyObject_Hash(key), at, number
        if not self._count:
            return NULL
        if self._index == NULL:
            for at in range(self._used):
                if is_of(&self._places[at], hash, key):
                    return &self._places[at]
            return NULL
        at = hash & self._mask
        while True:
            number = number_at(self._index, self._room, at)
            if not number:
                return NULL
            if number != GONE and is_of(&self._places[number - FIRST], hash, key):
                return &self._places[number - FIRST]
            at = at + 1 & self._mask

    cdef void fetch_place(self, unsigned int hash) noexcept:
        """Asks for the memory where the search for a key begins."""
        if self._parts != NULL:
            (<Slot>self._parts[hash >> PART_SHIFT]).fetch_place(hash)
        elif self._index != NULL:
            fetch(<char*>self._index + (hash & self._mask) * number_bytes(self._room))
        elif self._used:
            fetch(self._places)
            fetch(&self._places[self._used // 2])
            fetch(&self._places[self._used - 1].hash)

    cdef void* likely_entry(self, unsigned int hash) noexcept:
        """That of a key with this hash, or another one, or NULL; no entry is looked at."""
        cdef unsigned int at
        if self._parts != NULL:
            return (<Slot>self._parts[hash >> PART_SHIFT]).likely_entry(hash)
        if self._index != NULL:
            at = number_at(self._index, self._room, hash & self._mask)
            return self._places[at - FIRST].entry if at >= FIRST else NULL
        for at in range(self._used):
            if self._places[at].hash == hash:
                return self._places[at].entry
        return NULL

    cpdef KeyEntry get(self, bytes key):
        cdef Place* found
        if self._parts != NULL:
            return self._part(<unsigned int>PyObject_Hash(key)).get(key)
        found = self._find(key)
        return None if found == NULL else <KeyEntry>found.entry

    cpdef KeyEntry add(self, bytes key, object value, long long expire_ms, long long access_ms):
        cdef KeyEntry entry = new_entry(key, value, expire_ms, access_ms)
        self._place(entry, <unsigned int>PyObject_Hash(key))
        if self._count > WHOLE_MAX and self._parts == NULL:
            self._split()
        return entry

    cdef int _place(self, KeyEntry entry, unsigned int hash) except -1:
        if self._parts != NULL:
            self._part(hash)._place(entry, hash)
        else:
            if self._used == self._room:
                self._resize(max(ROOM_MIN, self._count + self._count // 2))
            Py_INCREF(entry)
            self._places[self._used].entry = <void*>entry
            self._places[self._used].hash = hash
            if self._index != NULL:
                enter(self._index, self._room, self._mask, hash, self._used + FIRST)
            self._used += 1
        self._count += 1
        self._changes += 1
        return 0

    cpdef KeyEntry pop(self, bytes key):
        cdef Place* found
        cdef unsigned int at
        cdef KeyEntry entry
        cdef Slot part
        if self._parts != NULL:
            part = self._part(<unsigned int>PyObject_Hash(key))
            entry = part.pop(key)
            if not part._count & (part._count - 1):
                part.tighten()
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
            while number_at(self._index, self._room, at) != found - self._places + FIRST:
                at = at + 1 & self._mask
            note(self._index, self._room, at, GONE)
        self._count -= 1
        self._changes += 1
        return entry

    def draw(self, random, Py_ssize_t count):
        return [self._drawn(random) for _ in range(count)]

    cdef bytes _drawn(self, random):
        cdef Place* place
        cdef Slot part
        while self._parts != NULL:
            part = <Slot>self._parts[<int>(<double>random.random() * PARTS)]
            if part._count:
                return part._drawn(random)
        while True:
            place = &self._places[<Py_ssize_t>(<double>random.random() * self._used)]
            if place.entry != NULL:
                return PyBytes_FromStringAndSize(key_of(<KeyEntry>place.entry), (<KeyEntry>place.entry)._key_bytes)

    def shed(self, Py_ssize_t count):
        cdef list taken = []
        cdef int at = PARTS
        while self._parts != NULL and at and len(taken) < count:
            at -= 1
            taken += (<Slot>self._parts[at]).shed(count - len(taken))
        if self._parts != NULL:
            self._count -= len(taken)
            return taken
        while self._count and len(taken) < count:
            self._used -= 1
            if self._places[self._used].entry != NULL:
                taken.append(<KeyEntry>self._places[self._used].entry)
                Py_DECREF(<object>self._places[self._used].entry)
                self._places[self._used].entry = NULL
                self._count -= 1
        return taken

    cdef int _resize(self, Py_ssize_t room) except -1:
        """Makes room for so many, with no gaps between those that are there."""
        cdef Py_ssize_t size = 8
        cdef Place* places
        cdef void* index = NULL
        cdef unsigned int used = 0, place
        while size * 2 < room * 3:
            size *= 2
        places = <Place*>PyMem_Calloc(room, sizeof(Place))
        if room > LISTED_MAX:
            index = PyMem_Calloc(size, number_bytes(room))
        if places == NULL or (index == NULL and room > LISTED_MAX):
            PyMem_Free(places)
            PyMem_Free(index)
            raise MemoryError
        for place in range(self._used):
            if self._places[place].entry != NULL:
                places[used] = self._places[place]
                if index != NULL:
                    enter(index, room, size - 1, places[used].hash, used + FIRST)
                used += 1
        PyMem_Free(self._places)
        PyMem_Free(self._index)
        self._places, self._index, self._mask, self._room, self._used = places, index, size - 1, room, used
        return 0

    cpdef tighten(self):
        if self._parts == NULL and self._room > 2 * self._count + ROOM_MIN:
            self._resize(self._count)

    def __sizeof__(self):
        cdef Py_ssize_t index = self._mask + 1 if self._index != NULL else 0, at
        if self._parts != NULL:
            return (<PyTypeObject*>Slot).tp_basicsize + sum([
                sizeof(void*) + (<Slot>self._parts[at]).__sizeof__() for at in range(PARTS)
            ])
        return sizeof(Place) * self._room + number_bytes(self._room) * index + (<PyTypeObject*>Slot).tp_basicsize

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
                fetch(self._places[at + AHEAD].entry)
                fetch(<char*>self._places[at + AHEAD].entry + CACHE_LINE_BYTES)
            entry = self._places[at].entry
            if entry != NULL:
                key = PyBytes_FromStringAndSize(key_of(<KeyEntry>entry), (<KeyEntry>entry)._key_bytes)
                yield key, copy_of(<KeyEntry>entry) if copies else <KeyEntry>entry
                if self._changes != changes:
                    raise RuntimeError("a slot changed while its keys were gone through")
            at += 1


cpdef list gather(list slots, random, Py_ssize_t count, long long before_ms):
    """Slots, their places and their entries are each asked for together, and so waited for once."""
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
            fetch(slot._places)
            whole.append(slot)
    for slot in whole:
        for at in range(slot._used):
            fetch(slot._places[at].entry)
            fetch(<char*>slot._places[at].entry + CACHE_LINE_BYTES - 1)
    for slot in whole:
        for at in range(slot._used):
            if slot._places[at].entry != NULL:
                add_if_idle(found, <KeyEntry>slot._places[at].entry, before_ms)
    for entry in drawn:
        add_if_idle(found, entry, before_ms)
    return found


cdef inline add_if_idle(list found, KeyEntry entry, long long before_ms):
    if entry.access_ms < before_ms or not found:
        found.append((PyBytes_FromStringAndSize(key_of(entry), entry._key_bytes), entry))
