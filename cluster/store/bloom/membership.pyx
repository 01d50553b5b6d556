# cython: cdivision=True
"""Cython version of membership.py. Like the headers, the supported processors are little-endian."""

from cpython.bytearray cimport PyByteArray_AS_STRING
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from starling.cluster.store.values.hyperloglog cimport murmur64a

from starling.cluster.store.bloom.murmur import early_hashes

cdef packed struct Header:
    uint64_t items
    uint32_t layers, flags, expansion

cdef packed struct Layer:
    uint64_t size, bits, items
    double error_rate, item_bits
    uint32_t hashes
    uint64_t capacity
    uint8_t exponent

cdef struct Hashes:
    uint64_t first, step

cdef enum:
    HASH_64 = 4


cpdef bint contains(bytearray data, bytes item) except -1:
    cdef Hashes hashes
    return search(<Header*>PyByteArray_AS_STRING(data), item, &hashes) == NULL


cpdef int add(bytearray data, bytes item) except -2:
    cdef Header* header = <Header*>PyByteArray_AS_STRING(data)
    cdef Hashes hashes
    cdef Layer* layer = search(header, item, &hashes)
    if layer == NULL:
        return 0
    if layer.items >= layer.capacity:
        return -1
    cdef uint8_t* bits = <uint8_t*>(layer + 1)
    cdef uint64_t bit, number, modulus = modulus_of(layer)
    for number in range(layer.hashes):
        bit = (hashes.first + number * hashes.step) % modulus
        bits[bit >> 3] |= 1 << (bit & 7)
    layer.items += 1
    header.items += 1
    return 1


cpdef object item_count(bytearray data):
    return <long long>(<Header*>PyByteArray_AS_STRING(data)).items


cpdef tuple totals(bytearray data):
    cdef Header* header = <Header*>PyByteArray_AS_STRING(data)
    cdef Layer* layer = <Layer*>(header + 1)
    cdef uint64_t capacity = 0, size = 0
    for _ in range(header.layers):
        capacity += layer.capacity
        size += layer.size
        layer = after(layer)
    return capacity << 1 >> 1, size


cpdef tuple locate(bytearray data, long long offset):
    cdef Header* header = <Header*>PyByteArray_AS_STRING(data)
    cdef Layer* layer = <Layer*>(header + 1)
    for _ in range(header.layers if offset >= 0 else 0):
        if <uint64_t>offset < layer.size:
            return <char*>(layer + 1) - <char*>header + offset, <char*>after(layer) - <char*>header
        offset -= layer.size
        layer = after(layer)
    return 0, 0


cdef inline Layer* after(Layer* layer) noexcept:
    return <Layer*>(<uint8_t*>(layer + 1) + layer.size)


cdef Layer* search(Header* header, bytes item, Hashes* hashes) except? NULL:
    """Computes the hashes. Returns NULL if a layer has the item, and otherwise the last layer."""
    cdef Layer* layer = <Layer*>(header + 1)
    cdef uint32_t left = header.layers
    if header.flags & HASH_64:
        hashes.first = murmur64a(item, 0xC6A4A7935BD1E995ULL)
        hashes.step = murmur64a(item, hashes.first)
    else:
        hashes.first, hashes.step = early_hashes(item)
    while not has(layer, hashes):
        left -= 1
        if not left:
            return layer
        layer = after(layer)
    return NULL


cdef inline bint has(const Layer* layer, const Hashes* hashes) noexcept:
    cdef const uint8_t* bits = <const uint8_t*>(layer + 1)
    cdef uint64_t bit, number, modulus = modulus_of(layer)
    for number in range(layer.hashes):
        bit = (hashes.first + number * hashes.step) % modulus
        if not bits[bit >> 3] >> (bit & 7) & 1:
            return False
    return True


cdef inline uint64_t modulus_of(const Layer* layer) noexcept:
    return <uint64_t>1 << layer.exponent if layer.exponent else layer.bits
