cimport cython
from libc.string cimport memcpy

cdef extern from *:
    void fetch "__builtin_prefetch" (void* memory)

cdef enum:
    AN_OBJECT = -1
    WORDS = -2  # the pointer is to the words of a collection; a number for each kind, from here down
    POINTER_BYTES = 8
    CACHE_LINE_BYTES = 64


@cython.final
@cython.no_gc
cdef class KeyEntry:
    cdef public long long expire_ms, access_ms
    cdef unsigned int _key_bytes
    cdef short _text_bytes  # of a string that lies here; negative for what else there may be
    cdef unsigned char _room  # for the value, in steps
    cdef public unsigned char frequency


cdef struct Words:  # of a small collection; they follow, up to `end` bytes from here
    unsigned int end, count
    unsigned char is_marked


@cython.freelist(16)
@cython.no_gc
cdef class View:
    cdef KeyEntry _home
    cdef short _code  # that its words have as their Entry._text_bytes

    cdef int move_to(self, KeyEntry home) except -1


cdef inline char* key_of(KeyEntry entry) noexcept:
    return <char*>&entry.frequency + 1


cdef inline char* value_of(KeyEntry entry) noexcept:
    """Where it begins; a pointer need not be aligned there."""
    return key_of(entry) + entry._key_bytes


cdef inline void* held_in(KeyEntry entry) noexcept:
    """The pointer of an entry that has one."""
    cdef void* found
    memcpy(&found, value_of(entry), POINTER_BYTES)
    return found


cdef void release(short code, void* held) noexcept


cpdef object value_in(KeyEntry entry)
cpdef put_in(KeyEntry entry, object value)
cpdef object collection_in(KeyEntry entry)


cdef packed struct Place:
    void* entry  # NULL where a key has gone
    unsigned int hash


@cython.final
cdef class Slot:
    cdef Place* _places  # in the order in which the keys have come
    cdef void* _index  # by hash: the number of a place, from FIRST on, or 0, or GONE; may be NULL
    cdef unsigned int _mask, _room, _used, _count, _changes
    cdef void** _parts  # of a large one: its keys by other bits of their hashes, each in a slot of its own

    cpdef KeyEntry get(self, bytes key)
    cpdef KeyEntry add(self, bytes key, object value, long long expire_ms, long long access_ms)
    cpdef KeyEntry pop(self, bytes key)
    cpdef tighten(self)
    cdef void fetch_place(self, unsigned int hash) noexcept
    cdef void* likely_entry(self, unsigned int hash) noexcept
    cdef bytes _drawn(self, random)
    cdef Slot _part(self, unsigned int hash)
    cdef int _split(self) except -1
    cdef int _place(self, KeyEntry entry, unsigned int hash) except -1
    cdef Place* _find(self, bytes key) noexcept
    cdef int _resize(self, Py_ssize_t room) except -1


cpdef list gather(list slots, random, Py_ssize_t count, long long before_ms)
