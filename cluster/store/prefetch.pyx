# cython: boundscheck=False, wraparound=False
"""Cython version of prefetch.py.

Each loop performs one lookup step for all requests of a batch, and reads only memory that the previous loop
has prefetched.
"""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.list cimport PyList_GET_SIZE
from cpython.object cimport PyObject, PyObject_Hash

from starling.cluster.store.key_entry cimport AN_OBJECT, CACHE_LINE_BYTES, KeyData, fetch, held_in
from starling.cluster.store.table cimport Slot
from starling.cluster.store.values.storage cimport LargeStorage
from starling.protocol.keyslot cimport key_slot

from starling.cluster.store.values import sorted_set

cdef object SortedSet = sorted_set.SortedSet

cdef extern from "Python.h":
    void* list_item "PyList_GET_ITEM" (list items, Py_ssize_t index)
    PyObject** list_items "PySequence_Fast_ITEMS" (list items)

cdef enum:
    BATCH = 32
    ARGUMENT_BYTES_MAX = 128  # a longer argument is unlikely to be a key
    MEMBER_STEPS = 3


cpdef prefetch(list slots, list requests):
    cdef KeyData* entries[BATCH]
    cdef void* keys[BATCH]
    cdef void* argv
    cdef Py_ssize_t start = 0, count, at
    while start < len(requests):
        count = min(<Py_ssize_t>BATCH, len(requests) - start)
        for at in range(count):
            argv = list_item(requests, start + at)
            keys[at] = argument_at(argv, key_index(argv))
        fetch_keys(slots, keys, count, entries)
        fetch_members(requests, start, count, entries)
        start += count


cpdef prefetch_next(list slots, tuple keys, Py_ssize_t start):
    cdef KeyData* entries[BATCH]
    cdef void* batch[BATCH]
    cdef Py_ssize_t count = min(<Py_ssize_t>BATCH, len(keys) - start), at
    if start % BATCH or count < 2:
        return
    for at in range(count):
        key = <bytes?>keys[start + at]
        batch[at] = <void*>key if PyBytes_GET_SIZE(key) <= ARGUMENT_BYTES_MAX else NULL
    fetch_keys(slots, batch, count, entries)


cdef inline void* argument_at(void* argv, int index) noexcept:
    cdef void* arg = list_item(<list>argv, index) if PyList_GET_SIZE(<list>argv) > index else NULL
    return arg if arg != NULL and PyBytes_GET_SIZE(<bytes>arg) <= ARGUMENT_BYTES_MAX else NULL


cdef inline int key_index(void* argv) noexcept:
    """Guesses where a request's first key is. A wrong guess only wastes a prefetch."""
    cdef const char* name
    if PyList_GET_SIZE(<list>argv) < 3 or PyBytes_GET_SIZE(<bytes>list_item(<list>argv, 0)) < 4:
        return 1
    name = PyBytes_AS_STRING(<bytes>list_item(<list>argv, 0))
    if name[2] | 0x20 == c"a" and name[3] | 0x20 == c"l":  # EVAL, FCALL and their variants
        return 3
    if name[2] | 0x20 == c"j" or (name[0] | 0x20 == c"m" and name[1] | 0x20 == c"e"):  # OBJECT and MEMORY
        return 2
    return 1


cdef fetch_keys(list slots, void** keys, int count, KeyData** entries):
    """Prefetches `count` keys into the CPU cache, skipping those that are NULL.

    It sets `entries[i]` to the entry that probably belongs to the i-th key, or to NULL.
    """
    cdef void* tables[BATCH]
    cdef size_t hashes[BATCH]
    cdef int numbers[BATCH]
    cdef int at
    # The first two loops each compute one hash of the key, which hides the wait for their memory.
    for at in range(count):
        if keys[at] != NULL:
            numbers[at] = key_slot(<bytes>keys[at])
            fetch(list_items(slots) + numbers[at])
    for at in range(count):
        tables[at] = NULL if keys[at] == NULL else list_item(slots, numbers[at])
        if tables[at] != NULL:
            fetch(tables[at])
            fetch(&(<Slot>tables[at]).earliest_ms)
            hashes[at] = PyObject_Hash(<bytes>keys[at])
    for at in range(count):
        if tables[at] != NULL:
            (<Slot>tables[at]).fetch_cell(hashes[at])
    for at in range(count):
        entries[at] = NULL if tables[at] == NULL else (<Slot>tables[at]).likely_entry(hashes[at])
        if entries[at] != NULL:
            fetch(entries[at])
            fetch(<char*>entries[at] + CACHE_LINE_BYTES)


cdef fetch_members(list requests, Py_ssize_t start, int count, KeyData** entries):
    cdef void* storages[BATCH]
    cdef void* members[BATCH]
    cdef int at, index, step, found = 0
    for at in range(count):
        if entries[at] == NULL or entries[at]._text_bytes >= 0:
            continue
        fetch(held_in(entries[at]))
        fetch(<char*>held_in(entries[at]) + CACHE_LINE_BYTES)
    for at in range(count):
        if entries[at] == NULL or entries[at]._text_bytes != AN_OBJECT:
            continue
        if not isinstance(<object>held_in(entries[at]), LargeStorage):
            continue
        index = len(<list>requests[start + at]) - 1  # ZADD and ZINCRBY name the member last
        if (<LargeStorage>held_in(entries[at])).kind is not SortedSet:
            index = min(2, index)
        storages[found] = held_in(entries[at])
        members[found] = argument_at(list_item(requests, start + at), index)
        found += members[found] != NULL
    for step in range(MEMBER_STEPS):
        for at in range(found):
            (<LargeStorage>storages[at]).prefetch(<bytes>members[at], step)
