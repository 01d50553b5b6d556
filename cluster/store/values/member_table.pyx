# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of member_table.py, without a Python object per member.

Each member is one allocation (a Record), and `records` is the dense array of these. A record with a payload
moves only in relocate(). One without, if it is no larger than a pointer, is stored in place of its pointer. The
two cases differ in the lowest bit, which is set in a record's first byte.

The hash index uses linear probing. Its four-byte buckets hold a member's index and, in the spare bits, part
of its hash, so that a search rarely reads another member's record.

The index is rebuilt incrementally when it is too full or too empty. Meanwhile the members below `_unmoved`
are found through the old index, and every write moves some of them to the new one.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_New, PyList_SET_ITEM
from cpython.mem cimport PyMem_Calloc, PyMem_Free, PyMem_Realloc
from cpython.object cimport Py_TYPE
from cpython.ref cimport Py_INCREF
from libc.string cimport memcmp, memcpy

from starling.cluster.store.relocator cimport Relocator

cdef extern from "Python.h":
    ctypedef struct PyHash_FuncDef:
        Py_hash_t (*hash)(const void*, Py_ssize_t) noexcept
    PyHash_FuncDef* PyHash_GetFuncDef()
    Py_hash_t PyObject_Hash(object value)
    void fetch "__builtin_prefetch" (const void* memory)

cdef enum:
    EMPTY = 0
    TOMBSTONE = 1
    FIRST = 2  # the number that stands for index 0 in a bucket
    BUCKETS_MIN = 16
    MOVED_PER_WRITE = 256
    BATCH = 16  # members that are hashed together, so that their cache misses overlap
    COUNT_MAX = 0x7FFFFFF0
    MEMBER_BYTES_MAX = 0x7FFFFFFF
    POOLED_BYTES_MAX = 512

# Python's SipHash has a random key, so clients cannot choose members that collide.
cdef PyHash_FuncDef* hasher = PyHash_GetFuncDef()


cdef inline bint is_inline(Record* cell) noexcept:
    return <size_t>cell & 1  # assumes a little-endian CPU


cdef inline Record* record_in(MemberTable table, Py_ssize_t index) noexcept:
    return <Record*>&table.records[index] if is_inline(table.records[index]) else table.records[index]


cdef inline void free_record(MemberTable table, Record* cell) noexcept:
    if not is_inline(cell):
        table.deallocate(cell, table.record_bytes(cell))


cdef inline Py_ssize_t buckets_for(Py_ssize_t count) noexcept:
    """Returns the size of a new index, which is 60% full. It is rebuilt when it is 5/6 full."""
    return count + 2 * (count // 3)


cdef inline unsigned long long spread(size_t hash) noexcept:
    """Fills the upper half of a hash on platforms where Python's hashes have 32 bits."""
    return hash * 0x9E3779B97F4A7C15ULL


cdef inline unsigned long long hash_of(const char* text, Py_ssize_t size) noexcept:
    return spread(hasher.hash(text, size))


cdef inline unsigned long long hash_of_record(const Record* record) noexcept:
    cdef Py_ssize_t size
    cdef const char* text = member_of(record, &size)
    return hash_of(text, size)


cdef inline unsigned int* home_of(Index* index, unsigned long long hash) noexcept:
    return index.buckets + ((hash >> 32) * index.size >> 32)


cdef inline unsigned int* after(Index* index, unsigned int* bucket) noexcept:
    return index.buckets if bucket + 1 == index.buckets + index.size else bucket + 1


cdef inline unsigned int bucket_for(Index* index, unsigned long long hash, Py_ssize_t number) noexcept:
    return <unsigned int>hash & ~index.number_mask | <unsigned int>(number + FIRST)


cdef inline void link(Index* index, unsigned long long hash, Py_ssize_t number) noexcept:
    cdef unsigned int* bucket = home_of(index, hash)
    while bucket[0] > TOMBSTONE:
        bucket = after(index, bucket)
    index.filled += bucket[0] == EMPTY
    bucket[0] = bucket_for(index, hash, number)


cdef inline unsigned int* bucket_of(Index* index, unsigned long long hash, Py_ssize_t number) noexcept:
    cdef unsigned int* bucket = home_of(index, hash)
    cdef unsigned int wanted = bucket_for(index, hash, number)
    while bucket[0] != wanted:
        bucket = after(index, bucket)
    return bucket


cdef inline void unlink(Index* index, unsigned int* bucket) noexcept:
    """Frees a bucket. Tombstones are needed only where a search must continue past them."""
    bucket[0] = TOMBSTONE
    if after(index, bucket)[0] == EMPTY:
        while bucket[0] == TOMBSTONE:
            bucket[0] = EMPTY
            index.filled -= 1
            bucket = (index.buckets + index.size if bucket == index.buckets else bucket) - 1


cdef inline Py_ssize_t search(
    MemberTable table, Index* index, Py_ssize_t below, unsigned long long hash, const char* text, Py_ssize_t size
) noexcept:
    cdef unsigned int* bucket = home_of(index, hash)
    cdef unsigned int tag = <unsigned int>hash & ~index.number_mask
    cdef Py_ssize_t number, own_size
    cdef const char* own
    while bucket[0] != EMPTY:
        # With another tag, the result exceeds every index.
        number = <Py_ssize_t>(bucket[0] ^ tag) - FIRST
        if 0 <= number < below and bucket[0] != TOMBSTONE:
            own = member_of(record_in(table, number), &own_size)
            if own_size == size and not memcmp(own, text, size):
                return number
        bucket = after(index, bucket)
    return -1


cdef inline Py_ssize_t locate(MemberTable table, unsigned long long hash, const char* text, Py_ssize_t size) noexcept:
    cdef Py_ssize_t number
    if table._index.buckets == NULL:
        return -1
    number = search(table, &table._index, table.count, hash, text, size)
    if number < 0 and table._unmoved:
        return search(table, &table._old, table._unmoved, hash, text, size)
    return number


cdef inline Index* index_for(MemberTable table, Py_ssize_t number) noexcept:
    return &table._old if number < table._unmoved else &table._index


cdef inline void account(MemberTable table, Py_ssize_t size, int sign) noexcept:
    if size > POOLED_BYTES_MAX:
        table._large_bytes += sign * (size + 8 + 15 & ~15)
    elif size:
        table._small_blocks += sign
        table._small_bytes += sign * (size + 15 & ~15)


cdef void drop_index(MemberTable table, Index* index) noexcept:
    table.deallocate(index.buckets, <Py_ssize_t>index.size * sizeof(unsigned int))
    index.buckets, index.size = NULL, 0


cdef void move_some(MemberTable table, Py_ssize_t count) noexcept:
    """Adds up to `count` members to the new index. Their buckets in the old one are ignored from then on."""
    cdef unsigned long long[BATCH] hashes
    cdef Py_ssize_t batch, at
    while count > 0 and table._unmoved:
        batch = min(<Py_ssize_t>BATCH, <Py_ssize_t>table._unmoved)
        table._unmoved -= batch
        for at in range(batch):
            fetch(table.records[table._unmoved + at])
        for at in range(batch):
            hashes[at] = hash_of_record(record_in(table, table._unmoved + at))
            fetch(home_of(&table._index, hashes[at]))
        for at in range(batch):
            link(&table._index, hashes[at], table._unmoved + at)
        count -= batch
    if not table._unmoved:
        drop_index(table, &table._old)


cdef bint start_rebuild(MemberTable table, Py_ssize_t size) noexcept:
    """Starts to move the members to an index of `size` buckets. Returns False if memory is short."""
    cdef unsigned long long mask = 1
    cdef unsigned int* buckets
    size = max(size, <Py_ssize_t>BUCKETS_MIN)
    buckets = <unsigned int*>PyMem_Calloc(size, sizeof(unsigned int))
    if buckets == NULL:
        return False
    account(table, size * sizeof(unsigned int), 1)
    move_some(table, table.count)
    while mask < <unsigned long long>size + FIRST:
        mask = mask << 1 | 1
    table._old, table._unmoved = table._index, table.count
    table._index = Index(buckets, size, 0, <unsigned int>mask)
    move_some(table, MOVED_PER_WRITE)
    return True


cdef int resize_records(MemberTable table, Py_ssize_t capacity) except -1:
    table.records = <Record**>table.reallocate(
        table.records, table._capacity * sizeof(Record*), capacity * sizeof(Record*)
    )
    table._capacity = capacity
    return 0


cdef int copy_index(MemberTable table, Index* index, Index* source) except -1:
    cdef Py_ssize_t size = <Py_ssize_t>source.size * sizeof(unsigned int)
    cdef void* buckets
    if size:
        buckets = memcpy(table.reallocate(NULL, 0, size), source.buckets, size)
        index[0] = Index(<unsigned int*>buckets, source.size, source.filled, source.number_mask)
    return 0


@cython.no_gc
cdef class MemberTable(LargeStorage):
    def __init__(self, unsigned short payload_bytes=0):
        self._payload_bytes = payload_bytes

    def __dealloc__(self):
        cdef Py_ssize_t at
        for at in range(self.count):
            if not is_inline(self.records[at]):
                PyMem_Free(self.records[at])
        PyMem_Free(self.records)
        PyMem_Free(self._index.buckets)
        PyMem_Free(self._old.buckets)

    def __len__(self):
        return self.count

    cdef void* reallocate(self, void* block, Py_ssize_t old_bytes, Py_ssize_t new_bytes) except NULL:
        """Allocates or resizes a block that allocations() counts."""
        block = PyMem_Realloc(block, new_bytes)
        if block == NULL:
            raise MemoryError
        account(self, old_bytes, -1)
        account(self, new_bytes, 1)
        return block

    cdef void deallocate(self, void* block, Py_ssize_t size) noexcept:
        PyMem_Free(block)
        account(self, size, -1)

    cdef Py_ssize_t record_bytes(self, const Record* record) noexcept:
        return payload_of(record) - <char*>record + self._payload_bytes

    cdef Record* record_at(self, Py_ssize_t index) except NULL:
        if not 0 <= index < self.count:
            raise IndexError(index)
        return record_in(self, index)

    cdef Py_ssize_t lookup(self, const char* text, Py_ssize_t size) noexcept:
        return locate(self, hash_of(text, size), text, size)

    cdef Py_ssize_t index_of(self, const Record* record) noexcept:
        cdef Py_ssize_t size
        cdef const char* text = member_of(record, &size)
        return locate(self, hash_of(text, size), text, size)

    cdef Py_ssize_t insert(self, const char* text, Py_ssize_t size) except -1:
        return self.insert_sized(text, size, self._payload_bytes)

    cdef Py_ssize_t insert_sized(self, const char* text, Py_ssize_t size, Py_ssize_t payload_bytes) except -1:
        """Like add(). A new member gets `payload_bytes` of payload, which the caller must fill."""
        cdef unsigned long long hash = hash_of(text, size)
        cdef Py_ssize_t number = locate(self, hash, text, size), head = 1 if size < LONG_MEMBER else 5
        cdef Record* record
        if number >= 0:
            return number
        number = self.count
        if size > MEMBER_BYTES_MAX or number == COUNT_MAX:
            raise MemoryError
        if number == self._capacity:
            resize_records(self, number + number // 16 + 16)
        if self._unmoved:
            move_some(self, MOVED_PER_WRITE)
        elif 6 * <long long>self._index.filled >= 5 * <long long>self._index.size:
            if not start_rebuild(self, buckets_for(number)):
                raise MemoryError
        if payload_bytes or head + size > <Py_ssize_t>sizeof(Record*):
            record = <Record*>self.reallocate(NULL, 0, head + size + payload_bytes)
            self.records[number] = record
        else:
            record = <Record*>&self.records[number]
        record[0] = 2 * min(size, <Py_ssize_t>LONG_MEMBER) + 1
        if head > 1:
            memcpy(record + 1, &size, 4)  # assumes a little-endian CPU
        memcpy(record + head, text, size)
        self.count += 1
        link(&self._index, hash, number)
        return number

    cpdef Py_ssize_t find(self, bytes member) except -2:
        return self.lookup(PyBytes_AS_STRING(member), len(member))

    cpdef Py_ssize_t add(self, bytes member) except -1:
        return self.insert(PyBytes_AS_STRING(member), len(member))

    cpdef bytes member_at(self, Py_ssize_t index):
        cdef Py_ssize_t size
        cdef const char* text = member_of(self.record_at(index), &size)
        return PyBytes_FromStringAndSize(text, size)

    cpdef list members(self, Py_ssize_t start, Py_ssize_t stop):
        cdef Py_ssize_t at, size
        cdef const char* text
        cdef list found
        start, stop = max(start, 0), min(stop, self.count)
        found = PyList_New(max(0, stop - start))
        for at in range(start, stop):
            if at + BATCH < stop:
                fetch(self.records[at + BATCH])
            text = member_of(record_in(self, at), &size)
            member = PyBytes_FromStringAndSize(text, size)
            Py_INCREF(member)
            PyList_SET_ITEM(found, at - start, member)
        return found

    cpdef int write_members(self, ReplyBuilder out, Py_ssize_t start, Py_ssize_t stop) except -1:
        cdef Py_ssize_t at, size
        cdef const char* text
        for at in range(start, stop):
            text = member_of(self.record_at(at), &size)
            if at + BATCH < self.count:
                fetch(self.records[at + BATCH])
            out.bulk_at(text, size)
        return 0

    cpdef int remove_at(self, Py_ssize_t index) except -1:
        cdef Record* record = self.record_at(index)
        cdef Record* cell = self.records[index]
        cdef Py_ssize_t last = self.count - 1
        cdef Index* own = index_for(self, index)
        cdef Index* other = index_for(self, last)
        cdef unsigned long long hash
        cdef unsigned int* bucket
        if own.buckets == NULL:
            raise IndexError(index)
        fetch(self.records[last])
        unlink(own, bucket_of(own, hash_of_record(record), index))
        if index != last:
            hash = hash_of_record(record_in(self, last))
            bucket = bucket_of(other, hash, last)
            if own == other:
                bucket[0] = bucket_for(own, hash, index)
            else:
                unlink(other, bucket)
                link(own, hash, index)
            self.records[index] = self.records[last]
        self.count = last
        free_record(self, cell)
        if self._unmoved:
            self._unmoved = min(<Py_ssize_t>self._unmoved, last)
            move_some(self, MOVED_PER_WRITE)
        elif self._index.size > 8 * last + BUCKETS_MIN:
            start_rebuild(self, 2 * last)
        if self._capacity > 2 * last + 32:
            resize_records(self, last + last // 2 + 8)
        return 0

    cpdef bint remove(self, bytes member) except -1:
        cdef Py_ssize_t index = self.lookup(PyBytes_AS_STRING(member), len(member))
        if index >= 0:
            self.remove_at(index)
        return index >= 0

    cpdef int reserve(self, Py_ssize_t count) except -1:
        if count > COUNT_MAX:
            raise MemoryError
        if count > self._capacity:
            resize_records(self, count)
        if 5 * <long long>count > 4 * <long long>self._index.size:
            if not start_rebuild(self, count + count // 2):
                raise MemoryError
            move_some(self, self.count)
        return 0

    cpdef int copy_from(self, MemberTable other) except -1:
        cdef Py_ssize_t at, size
        cdef Record* cell
        if self.count or type(self) is not type(other):
            raise ValueError("the destination must be an empty table of the same class")
        drop_index(self, &self._index)
        drop_index(self, &self._old)
        self._payload_bytes = other._payload_bytes
        resize_records(self, max(other.count, 1))
        for at in range(other.count):
            if at + BATCH < other.count:
                fetch(other.records[at + BATCH])
            cell = other.records[at]
            if not is_inline(cell):
                size = other.record_bytes(cell)
                cell = <Record*>memcpy(self.reallocate(NULL, 0, size), cell, size)
            self.records[at] = cell
            self.count += 1
        copy_index(self, &self._old, &other._old)
        copy_index(self, &self._index, &other._index)
        self._unmoved = other._unmoved
        return 0

    def free_some(self, Py_ssize_t count):
        self._unmoved = 0
        drop_index(self, &self._index)
        drop_index(self, &self._old)
        while count > 0 and self.count:
            self.count -= 1
            free_record(self, self.records[self.count])
            count -= 1

    def relocate(self, Relocator relocator, Py_ssize_t left):
        """Defragments the last few of the first `left` members. Returns how many are left then."""
        if not self.relocate_arrays(relocator):
            return left
        left = min(left, self.count)
        while left:
            left -= 1
            if is_inline(self.records[left]):
                relocator.budget -= 1
            elif relocator.should_move(self.records[left]):
                self.records[left] = <Record*>relocator.move(self.records[left], self.record_bytes(self.records[left]))
            if relocator.budget <= 0:
                break
        return left

    def relocate_arrays(self, Relocator relocator):
        """Shrinks and moves the index and `records`. Returns False if the index needs another step."""
        if self._unmoved:
            move_some(self, MOVED_PER_WRITE)
            relocator.budget -= MOVED_PER_WRITE
        elif self._index.size > 3 * self.count + BUCKETS_MIN:
            start_rebuild(self, 2 * self.count)
            relocator.budget -= min(self.count, <Py_ssize_t>MOVED_PER_WRITE)
        if self._capacity > self.count + self.count // 4 + 16:
            resize_records(self, self.count + 1)
        self.records = <Record**>relocator.relocated(self.records, self._capacity * sizeof(Record*))
        self._index.buckets = <unsigned int*>relocator.relocated(
            self._index.buckets, self._index.size * sizeof(unsigned int)
        )
        return not self._unmoved

    def allocations(self):
        cdef Py_ssize_t own = Py_TYPE(self).tp_basicsize + 15 & ~15
        return self._small_blocks + 1, self._small_bytes + own, self._large_bytes

    cdef void prefetch(self, bytes member, int step) noexcept:
        cdef unsigned long long hash
        cdef unsigned int* bucket
        cdef Py_ssize_t number
        if self._index.buckets == NULL:
            return
        hash = spread(PyObject_Hash(member))  # the same function, but the result is cached for the next step
        bucket = home_of(&self._index, hash)
        if step == 0:
            fetch(bucket)
            return
        while bucket[0] != EMPTY:
            number = <Py_ssize_t>(bucket[0] ^ <unsigned int>hash & ~self._index.number_mask) - FIRST
            if 0 <= number < self.count:
                fetch(<void*>&self.records[number] if step == 1 else <void*>self.records[number])
                return
            bucket = after(&self._index, bucket)
