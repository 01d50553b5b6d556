# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of key_entry.py, the record of one key.

A key is a single allocation without a Python object header: KeyData, the key, and then the value. A short
string is stored inline and anything else as a pointer, which for a small collection leads to its serialized
elements. Each lookup creates a handle (KeyEntry or CollectionView) that keeps the allocation alive.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_GET_ITEM, PyList_GET_SIZE
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject, PyTypeObject
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.stdint cimport uint64_t
from libc.string cimport memcpy, memset

from starling.cluster.store.values.storage cimport LargeStorage
from starling.protocol.reused_bytes cimport short_lived_bytes
from starling.protocol.value_types cimport DeclaredValue

cdef enum:
    NEW_FREQUENCY = 5
    COPIED_BYTES_MAX = 1 << 16  # above this, copying costs more than dirtying one page

INITIAL_FREQUENCY = NEW_FREQUENCY
IS_PACKED = True

cdef list kinds = []
cdef tuple NO_ARGUMENTS = ()
# What does not fit into the bit fields of a KeyData, by its address.
cdef dict far_expiries = {}, extra_references = {}


def register_packed_type(kind):
    kinds.append(kind)


cdef short code_of(kind) noexcept:
    """Returns the negative type tag that marks a key as holding a serialized collection of class `kind`.

    Returns the tag AN_OBJECT if the class was not registered with register_packed_type().
    """
    cdef short at
    for at in range(PyList_GET_SIZE(kinds)):
        if PyList_GET_ITEM(kinds, at) == <PyObject*>kind:
            return PACKED - at
    return AN_OBJECT


cdef KeyData* allocate(const char* key, Py_ssize_t key_bytes, Py_ssize_t capacity) except NULL:
    """Returns a new key with an empty string and one reference."""
    cdef Py_ssize_t size = sizeof(KeyData) + key_bytes + (sizeof(int) if key_bytes >= LONG_KEY else 0)
    cdef KeyData* data = <KeyData*>PyMem_Malloc(size + capacity) if <uint64_t>key_bytes >> 32 == 0 else NULL
    if data == NULL or <uint64_t><size_t>data >> ADDRESS_BITS:
        PyMem_Free(data)
        raise MemoryError
    memset(data, 0, sizeof(KeyData))
    data.capacity, data.frequency, data.references = capacity, NEW_FREQUENCY, 1
    data.key_bytes = min(key_bytes, <Py_ssize_t>LONG_KEY)
    if key_bytes >= LONG_KEY:
        (<unsigned int*>(data + 1))[0] = key_bytes
    memcpy(key_of(data), key, key_bytes)
    return data


cdef bint count_extra_reference(KeyData* data, int change) noexcept:
    """Returns False if there was no extra reference to remove."""
    cdef Py_ssize_t count = extra_references.pop(<size_t>data, 0) + change
    if count > 0:
        extra_references[<size_t>data] = count
    return count >= 0


cdef void destroy(KeyData* data) noexcept:
    if data.expire_ms == FAR_EXPIRY:
        far_expiries.pop(<size_t>data, None)
    release(data._text_bytes, held_in(data))
    PyMem_Free(data)


cdef long long far_expiry(KeyData* data) noexcept:
    return far_expiries[<size_t>data]


cdef int store_expiry(KeyData* data, long long at_ms) except -1:
    if not 0 <= at_ms < FAR_EXPIRY:
        far_expiries[<size_t>data] = at_ms
        at_ms = FAR_EXPIRY
    elif data.expire_ms == FAR_EXPIRY:
        del far_expiries[<size_t>data]
    data.expire_ms = at_ms
    return 0


cdef inline void store_access(KeyData* data, long long at_ms) noexcept:
    data.access_ms = max(-ACCESS_MS_MAX, min(at_ms, ACCESS_MS_MAX))


cdef inline Py_ssize_t allocated_bytes(KeyData* data) noexcept:
    return value_of(data) - <char*>data + <Py_ssize_t>data.capacity


@cython.freelist(16)
@cython.no_gc
cdef class CollectionView:
    def __init__(self):
        cdef KeyData* home = allocate(b"", 0, POINTER_BYTES)
        if self._home != NULL:
            decref(self._home)
        self._home = home
        # an unregistered type is packed only in its private entry
        self._code = min(code_of(type(self)), <short>PACKED)
        empty(home, self._code)

    def __dealloc__(self):
        if self._home != NULL:
            decref(self._home)

    def __eq__(self, other):
        return isinstance(other, CollectionView) and (<CollectionView>other)._home == self._home

    cdef int move_to(self, KeyData* home) except -1:
        cdef KeyData* old = self._home
        if old != home:
            empty(home, self._code)
            if old._text_bytes < 0:
                memcpy(value_of(home), value_of(old), POINTER_BYTES)
                home._text_bytes = old._text_bytes
                empty(old, self._code)
            incref(home)
            self._home = home
            decref(old)
        return 0


cdef CollectionView view_of(KeyData* data, kind, short code):
    cdef CollectionView created = <CollectionView>(<PyTypeObject*>kind).tp_new(
        kind, <PyObject*>NO_ARGUMENTS, NULL
    )
    incref(data)
    created._home, created._code = data, code
    return created


cdef void empty(KeyData* data, short code) noexcept:
    """Sets a key's value to an empty collection with the type tag `code`, without freeing the previous
    value.
    """
    cdef void* nothing = NULL
    data._text_bytes = code
    memcpy(value_of(data), &nothing, POINTER_BYTES)


cdef int keep(KeyData* data, value) except -1:
    """Stores a key's value, inline if it is a string that fits, without freeing the previous value."""
    cdef void* kept = <void*>value
    if PyBytes_CheckExact(value) and PyBytes_GET_SIZE(value) <= <Py_ssize_t>data.capacity:
        data._text_bytes = PyBytes_GET_SIZE(value)
        memcpy(value_of(data), PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
    elif isinstance(value, CollectionView) and code_of(type(value)) != AN_OBJECT:
        (<CollectionView>value).move_to(data)
    else:
        Py_INCREF(value)
        data._text_bytes = AN_OBJECT
        memcpy(value_of(data), &kept, POINTER_BYTES)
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
@cython.freelist(16)
@cython.no_gc
cdef class KeyEntry:
    def __init__(self):
        raise TypeError("create entries with Slot.add()")

    def __dealloc__(self):
        if self.data != NULL:
            decref(self.data)

    def __eq__(self, other):
        return type(other) is KeyEntry and (<KeyEntry>other).data == self.data

    def __hash__(self):
        return <size_t>self.data // ALIGNMENT

    def __sizeof__(self):
        return allocated_bytes(self.data)

    @property
    def value(self):
        return value_in(self)

    @value.setter
    def value(self, value):
        put_in(self, value)

    @property
    def expire_ms(self):
        return stored_expiry(self.data)

    @expire_ms.setter
    def expire_ms(self, long long at_ms):
        store_expiry(self.data, at_ms)

    @property
    def access_ms(self):
        return access_of(self)

    @access_ms.setter
    def access_ms(self, long long at_ms):
        store_access(self.data, at_ms)

    @property
    def frequency(self):
        return <int>self.data.frequency

    @frequency.setter
    def frequency(self, unsigned char counter):
        self.data.frequency = counter


cdef KeyEntry entry_of(KeyData* data):
    cdef KeyEntry entry = KeyEntry.__new__(KeyEntry)
    incref(data)
    entry.data = data
    return entry


cdef inline object stored_value(KeyData* data):
    cdef short code = data._text_bytes
    if code >= 0:
        return short_lived_bytes(value_of(data), code)
    if code <= PACKED:
        return view_of(data, <object>PyList_GET_ITEM(kinds, PACKED - code), code)
    value = <object>held_in(data)
    if PyBytes_CheckExact(value) or not isinstance(value, LargeStorage):
        return value
    return view_of(data, (<LargeStorage>value).kind, code_of((<LargeStorage>value).kind))


cpdef object value_in(KeyEntry entry):
    return stored_value(entry.data)


cpdef put_in(KeyEntry entry, object value):
    cdef short code = entry.data._text_bytes
    cdef void* held = held_in(entry.data)
    old = collection_in(entry)
    if not isinstance(value, CollectionView) or (<CollectionView>value)._home != entry.data:
        keep(entry.data, value)
        release(code, held)
    return old


cpdef object collection_in(KeyEntry entry):
    if entry.data._text_bytes != AN_OBJECT:
        return None
    value = <object>held_in(entry.data)
    return None if isinstance(value, (bytes, bytearray)) else value


cpdef long long expiry_of(KeyEntry entry) noexcept:
    return stored_expiry(entry.data)


cpdef long long access_of(KeyEntry entry) noexcept:
    return entry.data.access_ms


cpdef void touch(KeyEntry entry, long long now_ms) noexcept:
    store_access(entry.data, now_ms)


cpdef Py_ssize_t string_size(KeyEntry entry) except -2:
    if entry.data._text_bytes != AN_OBJECT:
        return max(-1, <int>entry.data._text_bytes)
    value = <object>held_in(entry.data)
    return len(value) if isinstance(value, (bytes, bytearray)) else -1


cdef inline Py_ssize_t rounded(Py_ssize_t size) noexcept:
    """Returns the memory that an allocation takes, including malloc's header."""
    return (size + (POINTER_BYTES if size > POOLED_BYTES_MAX else 0) + ALIGNMENT - 1) // ALIGNMENT * ALIGNMENT


cpdef Py_ssize_t flat_bytes(KeyEntry entry) except -2:
    cdef Py_ssize_t size = rounded(allocated_bytes(entry.data))
    cdef void* held = held_in(entry.data)
    if entry.data._text_bytes >= 0 or held == NULL:
        return size
    if entry.data._text_bytes <= PACKED:
        return size + rounded((<PackedData*>held).end)
    if PyBytes_CheckExact(<object>held):
        return size + rounded((<PyTypeObject*>bytes).tp_basicsize + PyBytes_GET_SIZE(<object>held))
    return -1


cdef KeyEntry new_entry(bytes key, value, long long expire_ms, long long access_ms):
    cdef KeyEntry entry = KeyEntry.__new__(KeyEntry)
    cdef Py_ssize_t key_bytes = PyBytes_GET_SIZE(key)
    entry.data = allocate(PyBytes_AS_STRING(key), key_bytes, capacity_for(key_bytes, value))
    store_expiry(entry.data, expire_ms)
    store_access(entry.data, access_ms)
    keep(entry.data, value)
    return entry


cdef object private_copy(void* held):
    """Copies an object without changing its reference count, or returns the original if it is large."""
    cdef DeclaredValue copy
    if PyBytes_CheckExact(<object>held) and PyBytes_GET_SIZE(<object>held) <= COPIED_BYTES_MAX:
        return PyBytes_FromStringAndSize(PyBytes_AS_STRING(<object>held), PyBytes_GET_SIZE(<object>held))
    if not isinstance(<object>held, DeclaredValue):
        return <object>held
    kind = type(<object>held)
    copy = kind.__new__(kind)
    copy.root = private_copy(<void*>(<DeclaredValue>held).root)
    return copy


cdef KeyEntry copy_of(KeyData* data):
    """Copies a key, without its name, for a forked child that must not write to the original's memory.

    Large strings and large collections are shared, not copied.
    """
    cdef void* held = held_in(data)
    cdef void* elements = NULL
    cdef KeyEntry created
    if data._text_bytes >= 0:
        value = stored_value(data)
    elif data._text_bytes <= PACKED:
        value = b""
    else:
        value = private_copy(held)
    created = new_entry(b"", value, stored_expiry(data), data.access_ms)
    created.data.frequency = data.frequency
    if data._text_bytes <= PACKED:
        if held != NULL:
            elements = PyMem_Malloc((<PackedData*>held).end)
            if elements == NULL:
                raise MemoryError
            memcpy(elements, held, (<PackedData*>held).end)
        created.data._text_bytes = data._text_bytes
        memcpy(value_of(created.data), &elements, POINTER_BYTES)
    return created
