# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of field_table.py.

A record's payload is the value's length, the value and, for a field with a TTL, the four-byte position of
its item in a binary heap of expiry times. A field without a TTL pays nothing for that.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free
from libc.string cimport memcmp, memcpy

from starling.cluster.store.relocator cimport Relocator
from starling.cluster.store.values.member_table cimport member_of, payload_of

cdef extern from *:
    void fetch "__builtin_prefetch" (const void* memory)

cdef enum:
    LONG_VALUE = 127  # in place of the length: the length follows in four bytes
    EXPIRES = 128  # a flag in the first byte of the payload
    VALUE_BYTES_MAX = 0x7FFFFFFF
    POSITION_BYTES = 4
    AHEAD = 16


cdef inline char* value_of(const Record* record, Py_ssize_t* size) noexcept:
    cdef char* at = payload_of(record)
    cdef unsigned int long_size
    size[0] = at[0] & LONG_VALUE
    if size[0] != LONG_VALUE:
        return at + 1
    memcpy(&long_size, at + 1, 4)
    size[0] = long_size
    return at + 5


cdef inline bint expires(const Record* record) noexcept:
    return payload_of(record)[0] & EXPIRES != 0


cdef inline char* value_end(const Record* record) noexcept:
    cdef Py_ssize_t size
    cdef char* value = value_of(record, &size)
    return value + size


cdef inline Py_ssize_t heap_position(const Record* record) noexcept:
    """Returns the position of a field's item in the heap, or -1 if the field has no TTL."""
    cdef unsigned int position
    if not expires(record):
        return -1
    memcpy(&position, value_end(record), POSITION_BYTES)
    return position


cdef inline void place(Deadline* heap, unsigned int position, Deadline item) noexcept:
    heap[position] = item
    memcpy(value_end(item.record), &position, POSITION_BYTES)


cdef inline bint precedes(const Deadline* one, const Deadline* other) noexcept:
    cdef Py_ssize_t size, other_size
    cdef const char* name
    cdef const char* other_name
    cdef int order
    if one.at_ms != other.at_ms:
        return one.at_ms < other.at_ms
    name, other_name = member_of(one.record, &size), member_of(other.record, &other_size)
    order = memcmp(name, other_name, min(size, other_size))
    return order < 0 if order else size < other_size


cdef void sift(FieldTable table, Py_ssize_t position, Deadline item) noexcept:
    """Stores an item in the heap's gap at `position`, or as far above or below it as the order requires."""
    cdef Deadline* heap = table._heap
    cdef Py_ssize_t child
    while position and precedes(&item, &heap[(position - 1) // 2]):
        place(heap, position, heap[(position - 1) // 2])
        position = (position - 1) // 2
    while 2 * position + 1 < table._heap_count:
        child = 2 * position + 1
        child += child + 1 < table._heap_count and precedes(&heap[child + 1], &heap[child])
        if not precedes(&heap[child], &item):
            break
        place(heap, position, heap[child])
        position = child
    place(heap, position, item)


cdef Py_ssize_t count_below(FieldTable table, Py_ssize_t position, long long now_ms, Py_ssize_t limit) noexcept:
    """Counts up to `limit` expired items in the heap's subtree at `position`."""
    cdef Py_ssize_t count = 1
    if limit <= 0 or position >= table._heap_count or table._heap[position].at_ms > now_ms:
        return 0
    count += count_below(table, 2 * position + 1, now_ms, limit - count)
    return count + count_below(table, 2 * position + 2, now_ms, limit - count)


cdef int resize_heap(FieldTable table, Py_ssize_t capacity) except -1:
    table._heap = <Deadline*>table.reallocate(
        table._heap, table._heap_capacity * sizeof(Deadline), capacity * sizeof(Deadline)
    )
    table._heap_capacity = capacity
    return 0


cdef int remove_deadline(FieldTable table, Py_ssize_t position) except -1:
    table._heap_count -= 1
    if position < table._heap_count:
        sift(table, position, table._heap[table._heap_count])
    if table._heap_capacity > 2 * table._heap_count + 16:
        resize_heap(table, table._heap_count + table._heap_count // 2 + 8)
    return 0


cdef Record* resize_record(FieldTable table, Py_ssize_t index, Py_ssize_t change) except NULL:
    cdef Py_ssize_t size = table.record_bytes(table.records[index])
    table.records[index] = <Record*>table.reallocate(table.records[index], size, size + change)
    return table.records[index]


@cython.final
@cython.no_gc
cdef class FieldTable(MemberTable):
    def __dealloc__(self):
        PyMem_Free(self._heap)

    cdef Py_ssize_t record_bytes(self, const Record* record) noexcept:
        return value_end(record) - <char*>record + POSITION_BYTES * expires(record)

    cdef Py_ssize_t insert(self, const char* text, Py_ssize_t size) except -1:
        cdef Py_ssize_t index = self.lookup(text, size)
        return index if index >= 0 else self.set_value(PyBytes_FromStringAndSize(text, size), b"")

    cpdef Py_ssize_t set_value(self, bytes field, bytes value) except -1:
        cdef Py_ssize_t size = len(value), head = 1 if size < LONG_VALUE else 5, count = self.count
        cdef Py_ssize_t index, change, position = -1
        cdef Record* record
        cdef char* at
        if size > VALUE_BYTES_MAX:
            raise MemoryError
        index = self.insert_sized(PyBytes_AS_STRING(field), len(field), head + size)
        record = self.records[index]
        if index < count:
            position = heap_position(record)
            change = head + size - (value_end(record) - payload_of(record))
            if change:
                record = resize_record(self, index, change)
        at = payload_of(record)
        at[0] = min(size, <Py_ssize_t>LONG_VALUE) | (EXPIRES if position >= 0 else 0)
        if head > 1:
            memcpy(at + 1, &size, 4)  # assumes a little-endian CPU
        memcpy(at + head, PyBytes_AS_STRING(value), size)
        if position >= 0:
            place(self._heap, position, Deadline(self._heap[position].at_ms, record))
        return index

    cpdef bytes value_at(self, Py_ssize_t index):
        cdef Py_ssize_t size
        cdef char* value = value_of(self.record_at(index), &size)
        return PyBytes_FromStringAndSize(value, size)

    cpdef Py_ssize_t value_length_at(self, Py_ssize_t index) except -1:
        cdef Py_ssize_t size
        value_of(self.record_at(index), &size)
        return size

    cpdef int write_items(self, ReplyBuilder out, Py_ssize_t start, Py_ssize_t stop, bint with_fields) except -1:
        cdef Py_ssize_t index, size
        cdef const Record* record
        cdef const char* text
        for index in range(start, stop):
            record = self.record_at(index)
            if index + AHEAD < min(stop, self.count):
                fetch(self.records[index + AHEAD])
            if with_fields:
                text = member_of(record, &size)
                out.bulk_at(text, size)
            text = value_of(record, &size)
            out.bulk_at(text, size)
        return 0

    cpdef long long expiry_at(self, Py_ssize_t index) except -1:
        cdef Py_ssize_t position = heap_position(self.record_at(index))
        return 0 if position < 0 else self._heap[position].at_ms

    cpdef int set_expiry(self, Py_ssize_t index, long long at_ms) except -1:
        cdef Record* record = self.record_at(index)
        cdef Py_ssize_t position = heap_position(record)
        if at_ms > 0:
            if position < 0:
                position = self._heap_count
                if position == self._heap_capacity:
                    resize_heap(self, position + position // 8 + 8)
                record = resize_record(self, index, POSITION_BYTES)
                payload_of(record)[0] |= EXPIRES
                self._heap_count += 1
            sift(self, position, Deadline(at_ms, record))
        elif position >= 0:
            record = resize_record(self, index, -POSITION_BYTES)
            payload_of(record)[0] &= LONG_VALUE
            remove_deadline(self, position)
        return 0

    cpdef long long next_ms(self) noexcept:
        return self._heap[0].at_ms if self._heap_count else 0

    cpdef Py_ssize_t next_to_expire(self) noexcept:
        return self.index_of(self._heap[0].record) if self._heap_count else -1

    cpdef Py_ssize_t count_expired(self, long long now_ms, Py_ssize_t limit) noexcept:
        return count_below(self, 0, now_ms, limit)

    cpdef bint has_live(self, long long now_ms) noexcept:
        cdef Py_ssize_t position, count = self._heap_count
        cdef Deadline first
        if count < self.count:
            return True
        for position in range(count // 2, count):  # The latest time is in a leaf.
            if self._heap[position].at_ms > now_ms:
                first = self._heap[count // 2]
                place(self._heap, count // 2, self._heap[position])  # The next call finds it first.
                sift(self, position, first)
                return True
        return False

    cpdef int remove_at(self, Py_ssize_t index) except -1:
        self.set_expiry(index, 0)
        return MemberTable.remove_at(self, index)

    cpdef int copy_from(self, MemberTable other) except -1:
        cdef FieldTable source = other
        cdef Py_ssize_t index, position
        MemberTable.copy_from(self, other)
        if source._heap_count:
            resize_heap(self, source._heap_count)
            for index in range(self.count):
                position = heap_position(self.records[index])
                if position >= 0:
                    self._heap[position] = Deadline(source._heap[position].at_ms, self.records[index])
        self._heap_count, self.indexed_ms = source._heap_count, source.indexed_ms
        return 0

    def free_some(self, Py_ssize_t count):
        self._heap_count = 0
        MemberTable.free_some(self, count)

    def relocate(self, Relocator relocator, Py_ssize_t left):
        cdef Record* record
        if not self.relocate_arrays(relocator):
            return left
        self._heap = <Deadline*>relocator.relocated(self._heap, self._heap_capacity * sizeof(Deadline))
        left = min(left, self.count)
        while left:
            left -= 1
            record = self.records[left]
            if relocator.should_move(record):
                record = <Record*>relocator.move(record, self.record_bytes(record))
                self.records[left] = record
                if expires(record):
                    self._heap[heap_position(record)].record = record
            if relocator.budget <= 0:
                break
        return left
