cimport cython
from libc.string cimport memcpy

cdef extern from *:
    void fetch "__builtin_prefetch" (void* memory)

cdef enum:
    AN_OBJECT = -1
    PACKED = -2  # this or lower: the entry points to a packed collection, one code per type
    POINTER_BYTES = 8
    CACHE_LINE_BYTES = 64


@cython.final
@cython.no_gc
cdef class KeyEntry:
    cdef public long long expire_ms, access_ms
    cdef unsigned int _key_bytes
    cdef short _text_bytes  # length of an inline string, or a negative code such as AN_OBJECT
    cdef unsigned char _capacity  # space for the value, in units of STEP_BYTES
    cdef public unsigned char frequency


cdef struct PackedData:  # header of a packed collection; `end` is the size with its elements
    unsigned int end, count
    unsigned char is_converted


@cython.freelist(16)
@cython.no_gc
cdef class CollectionView:
    cdef KeyEntry _home
    cdef short _code  # the KeyEntry._text_bytes code of this collection type

    cdef int move_to(self, KeyEntry home) except -1


cdef inline char* key_of(KeyEntry entry) noexcept:
    return <char*>&entry.frequency + 1


cdef inline char* value_of(KeyEntry entry) noexcept:
    """Returns the address of the inline value or pointer. It may be unaligned."""
    return key_of(entry) + entry._key_bytes


cdef inline void* held_in(KeyEntry entry) noexcept:
    """Returns the pointer stored in an entry whose value is not inline."""
    cdef void* found
    memcpy(&found, value_of(entry), POINTER_BYTES)
    return found


cdef void release(short code, void* held) noexcept


cpdef object value_in(KeyEntry entry)
cpdef put_in(KeyEntry entry, object value)
cpdef object collection_in(KeyEntry entry)


cdef packed struct Cell:
    void* entry  # NULL if the key was deleted
    unsigned int hash


@cython.final
cdef class Slot:
    cdef Cell* _cells  # in insertion order
    cdef void* _index  # optional hash index; each bucket is 0, TOMBSTONE, or a cell number + FIRST
    cdef unsigned int _mask, _capacity, _used, _count, _changes
    cdef void** _parts  # sub-tables of a large slot, selected by the top bits of the hash

    cpdef KeyEntry get(self, bytes key)
    cpdef KeyEntry add(self, bytes key, object value, long long expire_ms, long long access_ms)
    cpdef KeyEntry pop(self, bytes key)
    cpdef shrink(self)
    cdef void fetch_cell(self, unsigned int hash) noexcept
    cdef void* likely_entry(self, unsigned int hash) noexcept
    cdef bytes _drawn(self, random)
    cdef Slot _part(self, unsigned int hash)
    cdef int _split(self) except -1
    cdef int _insert(self, KeyEntry entry, unsigned int hash) except -1
    cdef Cell* _find(self, bytes key) noexcept
    cdef int _resize(self, Py_ssize_t capacity) except -1


cpdef list gather(list slots, random, Py_ssize_t count, long long before_ms)
