"""Cython version of slot_stats.py. A slot's counters are adjacent, so a request touches one cache line."""

cimport cython
from cpython.bytearray cimport PyByteArray_AS_STRING

from starling.cluster.store.key_entry cimport fetch

cdef enum:
    SLOTS = 16384
    COUNTERS = 3


@cython.final
cdef class SlotStats:
    def __init__(self):
        allocate(self, 0)

    @cython.always_allow_keywords(True)
    def enable(self, bint is_enabled):
        if is_enabled != self.is_enabled:
            allocate(self, SLOTS if is_enabled else 0)
            self.is_enabled = is_enabled

    def reset(self, slot):
        if self.is_enabled:
            self.cpu_ns[slot] = self.bytes_in[slot] = self.bytes_out[slot] = 0

    cpdef void prefetch(self, int slot) noexcept:
        if self.is_enabled and 0 <= slot < SLOTS:
            fetch(self._counters + COUNTERS * slot)

    cpdef int add(self, int slot, long long cpu_ns, long long bytes_in, long long bytes_out) except -1:
        cdef long long* counters
        if self.is_enabled and 0 <= slot < SLOTS:
            counters = self._counters + COUNTERS * slot
            counters[0] += cpu_ns
            counters[1] += bytes_in
            counters[2] += bytes_out
        return 0


cdef allocate(SlotStats stats, Py_ssize_t count):
    memory = bytearray(COUNTERS * sizeof(long long) * count)
    view = memoryview(memory).cast("q")  # The three views keep the memory alive and in place.
    stats.cpu_ns, stats.bytes_in, stats.bytes_out = view[0::COUNTERS], view[1::COUNTERS], view[2::COUNTERS]
    stats._counters = <long long*>PyByteArray_AS_STRING(memory)
