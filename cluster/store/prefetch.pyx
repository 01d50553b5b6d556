# cython: boundscheck=False, wraparound=False
"""Cython version of prefetch.py.

Each loop performs one lookup step for all requests of a batch, and reads only memory that the previous loop
has prefetched.
"""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.string cimport memcmp

from starling.cluster.store.table cimport AN_OBJECT, CACHE_LINE_BYTES, KeyEntry, Slot, fetch, held_in
from starling.cluster.store.values.large cimport LargeCollection
from starling.protocol.keyslot cimport key_slot

cdef extern from *:
    """
    /* Python has no API for this. The layout is from Include/internal/pycore_dict.h; on other versions the
       function does nothing. Only the first two probe positions are prefetched, and only for dicts with
       two-byte indexes (256 to 32768 buckets) or four-byte indexes. */
    static inline __attribute__((always_inline)) void fetch_in_dict(void* dict, size_t hash, int step) {
    #if PY_VERSION_HEX < 0x03100000 && !defined(Py_GIL_DISABLED) && !defined(PYPY_VERSION)
        struct {
            Py_ssize_t references;
            uint8_t size_log2, index_bytes_log2, kind;
            uint32_t version;
            Py_ssize_t usable, used;
            char index[];
        }* keys = (void*)((PyDictObject*)dict)->ma_keys;
        struct { Py_hash_t hash; char *key, *value; }* entries;
        int width_log2 = keys->index_bytes_log2 - keys->size_log2, at;
        size_t bucket = hash, mask = ((size_t)1 << keys->size_log2) - 1;
        if (keys->kind || (width_log2 != 1 && width_log2 != 2)) return;
        entries = (void*)(keys->index + ((size_t)1 << keys->index_bytes_log2));
        for (int probe = 0; probe < 2; probe++, bucket = bucket * 5 + (hash >> 5) + 1) {
            char* number = keys->index + ((bucket & mask) << width_log2);
            if (step == 0) { __builtin_prefetch(number); continue; }
            at = width_log2 == 1 ? *(int16_t*)number : *(int32_t*)number;
            if (at < 0 || at >= keys->used) return;
            if (step == 1) {
                __builtin_prefetch(&entries[at].hash);
                __builtin_prefetch(&entries[at].value);
            } else if ((size_t)entries[at].hash == hash) {
                __builtin_prefetch(entries[at].key);
                __builtin_prefetch(entries[at].key + sizeof(PyBytesObject) + 8);
                __builtin_prefetch(entries[at].value);
                return;
            }
        }
    #endif
    }
    """
    void fetch_in_dict(void* members, size_t hash, int step)

cdef extern from "Python.h":
    void* list_item "PyList_GET_ITEM" (list items, Py_ssize_t index)

cdef enum:
    BATCH = 32
    ARGUMENT_BYTES_MAX = 128  # a longer argument is unlikely to be a key
    DICT_STEPS = 3


cpdef prefetch(list slots, list requests):
    cdef void* entries[BATCH]
    cdef Py_ssize_t start = 0, count
    while start < len(requests):
        count = min(<Py_ssize_t>BATCH, len(requests) - start)
        fetch_keys(slots, requests, start, count, entries)
        fetch_members(requests, start, count, entries)
        start += count


cdef inline bytes argument_at(list argv, int index):
    if len(argv) > index and PyBytes_GET_SIZE(<bytes>argv[index]) <= ARGUMENT_BYTES_MAX:
        return <bytes>argv[index]
    return None


cdef fetch_keys(list slots, list requests, Py_ssize_t start, int count, void** entries):
    """Prefetches the keys (argv[1]) of `count` pipelined requests from index `start` into the CPU cache.

    It sets `entries[i]` to the KeyEntry that probably belongs to the i-th key, or to NULL.
    """
    cdef void* tables[BATCH]
    cdef unsigned int hashes[BATCH]
    cdef bytes key, previous_key = None
    cdef int at
    for at in range(count):
        key = argument_at(<list>requests[start + at], 1)
        if key is None:
            tables[at] = NULL
        elif (
            previous_key is not None
            and PyBytes_GET_SIZE(key) == PyBytes_GET_SIZE(previous_key)
            and not memcmp(PyBytes_AS_STRING(key), PyBytes_AS_STRING(previous_key), PyBytes_GET_SIZE(key))
        ):
            tables[at], hashes[at] = tables[at - 1], hashes[at - 1]
        else:
            tables[at] = list_item(slots, key_slot(key))
            fetch(tables[at])
            fetch(&(<Slot>tables[at])._parts)
            hashes[at] = <unsigned int>hash(key)
        previous_key = key
    for at in range(count):
        if tables[at] != NULL:
            (<Slot>tables[at]).fetch_cell(hashes[at])
    for at in range(count):
        entries[at] = NULL if tables[at] == NULL else (<Slot>tables[at]).likely_entry(hashes[at])
        if entries[at] != NULL:
            fetch(entries[at])
            fetch(<char*>entries[at] + CACHE_LINE_BYTES)


cdef fetch_members(list requests, Py_ssize_t start, int count, void** entries):
    cdef void* dicts[BATCH]
    cdef size_t hashes[BATCH]
    cdef bytes member
    cdef int at, step, found = 0
    for at in range(count):
        member = argument_at(<list>requests[start + at], 2)
        if member is None or entries[at] == NULL or (<KeyEntry>entries[at])._text_bytes != AN_OBJECT:
            continue
        value = <object>held_in(<KeyEntry>entries[at])
        if type(value) is LargeCollection and (<LargeCollection>value).count:
            members = (<LargeCollection>value).part_of(member)
            dicts[found], hashes[found] = <void*>members, hash(member)
            found += 1
    for step in range(DICT_STEPS):
        for at in range(found):
            fetch_in_dict(dicts[at], hashes[at], step)
