# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of packed.py. The buffer is a PackedData header followed by the entries of a Redis listpack.

A position is an entry's byte offset in the buffer. Every element has exactly one encoding, so a search
compares encoded bytes.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_New, PyList_SET_ITEM
from cpython.mem cimport PyMem_Realloc
from cpython.ref cimport Py_INCREF
from libc.string cimport memcpy, memmove

from starling.cluster.store.key_entry cimport (
    AN_OBJECT,
    CACHE_LINE_BYTES,
    POINTER_BYTES,
    fetch,
    held_in,
    release,
    value_of,
)


cdef enum:
    SAFE_BYTES_MAX = 1 << 30
    BUFFER_BYTES_MAX = 0x7FFFFFFF
    LISTPACK_HEADER_BYTES = 6
    LISTPACK_END = 0xFF
    COUNT_UNKNOWN = 0xFFFF
    PREFETCHED_BYTES_MAX = 1024


cdef inline int encode(Encoded* element, bytes text) except -1:
    if text is None:
        raise TypeError("an element must be bytes")
    encode_text(element, PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))
    return 0


cdef inline PackedData* header_of(Packed value) noexcept:
    return <PackedData*>held_in(value._home) if value._home._text_bytes == value._code else NULL


cdef inline PackedData* listpack_of(Packed value) noexcept:
    cdef PackedData* data = header_of(value)
    return NULL if data == NULL or data.is_converted & INTSET else data


cdef inline const unsigned char* entry_at(Packed value, Py_ssize_t position) except NULL:
    cdef PackedData* data = listpack_of(value)
    if data == NULL or not HEADER_BYTES <= position < data.end:
        raise IndexError(position)
    return <const unsigned char*>data + position


cdef inline Py_ssize_t skipped(PackedData* data, Py_ssize_t position, Py_ssize_t count) noexcept:
    if data == NULL or position < HEADER_BYTES:
        return HEADER_BYTES
    while count > 0 and position < data.end:
        position += entry_bytes(<const unsigned char*>data + position)
        count -= 1
    return position


cdef Py_ssize_t checked_count(const unsigned char* at, const unsigned char* end) noexcept:
    """Counts untrusted entries. Returns -1 unless all are complete and encoded as write_entry() would."""
    cdef Encoded element
    cdef char[DIGITS_MAX] buffer
    cdef const char* text
    cdef Py_ssize_t count = 0, size, width, index
    while at < end:
        if at[0] > 0xF4 or end - at < (5 if at[0] == 0xF0 else 2) or entry_bytes(at) > end - at:
            return -1
        size = entry_text(at, buffer, &text)
        encode_text(&element, text, size)
        if at[0] != element.head[0]:
            return -1
        size = content_bytes(at)
        width = backlen_bytes(size)
        at += size
        for index in range(width):
            if at[index] != (size >> 7 * (width - 1 - index) & 127 | (128 if index else 0)):
                return -1
        at += width
        count += 1
    return count


@cython.no_gc
cdef class Packed(CollectionView):
    cdef PackedData* header(self) noexcept:
        """Returns the buffer, or NULL if the collection is large or has never had an element."""
        return header_of(self)

    cdef unsigned char* buffer(self) noexcept:
        """Returns the address that positions are relative to, or NULL if there is no listpack."""
        return <unsigned char*>listpack_of(self)

    cdef PackedData* resize(self, Py_ssize_t end) except NULL:
        cdef PackedData* data = header_of(self)
        cdef PackedData* moved = NULL
        if self._home._text_bytes == self._code and end <= BUFFER_BYTES_MAX:
            moved = <PackedData*>PyMem_Realloc(data, end)
        if moved == NULL:
            if data == NULL or end > data.end:
                raise MemoryError
            moved = data
        if data == NULL:
            moved.count, moved.is_converted = 0, 0
        moved.end = end
        memcpy(value_of(self._home), &moved, POINTER_BYTES)
        return moved

    cdef unsigned char* open_gap(
        self, Py_ssize_t position, Py_ssize_t removed_bytes, Py_ssize_t added_bytes, Py_ssize_t count_change
    ) except NULL:
        """Replaces `removed_bytes` at `position` with a gap of `added_bytes`, which the caller must fill."""
        cdef PackedData* data = header_of(self)
        cdef Py_ssize_t end = HEADER_BYTES if data == NULL else data.end
        cdef unsigned char* at
        if not HEADER_BYTES <= position <= end - removed_bytes or data != listpack_of(self):
            raise IndexError(position)
        if added_bytes > removed_bytes or data == NULL:
            data = self.resize(end + added_bytes - removed_bytes)
        if added_bytes != removed_bytes:
            at = <unsigned char*>data + position
            memmove(at + added_bytes, at + removed_bytes, end - position - removed_bytes)
        if added_bytes < removed_bytes:
            data = self.resize(end + added_bytes - removed_bytes)
        data.count += count_change
        return <unsigned char*>data + position

    cpdef LargeStorage storage(self):
        if self._home._text_bytes != AN_OBJECT:
            return None
        held = <object>held_in(self._home)
        if isinstance(held, LargeStorage) and (<LargeStorage>held).kind is type(self):
            return <LargeStorage>held
        return None

    cpdef int adopt(self, LargeStorage storage) except -1:
        cdef short code = self._home._text_bytes
        cdef void* held = held_in(self._home)
        cdef void* kept = <void*>storage
        storage.kind, storage.is_converted = type(self), self.is_converted()
        Py_INCREF(storage)
        memcpy(value_of(self._home), &kept, POINTER_BYTES)
        self._home._text_bytes = AN_OBJECT
        release(code, held)
        return 0

    def take(self, Packed other):
        cdef short code = self._home._text_bytes
        cdef void* held = held_in(self._home)
        other.move_to(self._home)
        self._code = other._code
        release(code, held)

    def held_bytes(self):
        return self.packed_bytes()

    cpdef bint is_converted(self) noexcept:
        cdef PackedData* data = header_of(self)
        cdef LargeStorage storage
        if data != NULL:
            return data.is_converted & CONVERTED
        storage = self.storage()
        return storage is not None and storage.is_converted

    cpdef mark_converted(self):
        cdef LargeStorage storage = self.storage()
        cdef PackedData* data = header_of(self)
        if storage is not None:
            storage.is_converted = True
        else:
            data = self.resize(HEADER_BYTES) if data == NULL else data
            data.is_converted |= CONVERTED

    cpdef Py_ssize_t count(self) noexcept:
        cdef PackedData* data = header_of(self)
        return 0 if data == NULL else data.count

    cpdef Py_ssize_t packed_bytes(self) noexcept:
        cdef PackedData* data = header_of(self)
        return 0 if data == NULL else data.end

    cpdef bint has_space(self, Py_ssize_t more_bytes) noexcept:
        cdef PackedData* data = header_of(self)
        return more_bytes <= SAFE_BYTES_MAX - (0 if data == NULL else <Py_ssize_t>data.end)

    cpdef Py_ssize_t first(self) noexcept:
        return HEADER_BYTES

    cpdef Py_ssize_t end(self) noexcept:
        cdef PackedData* data = listpack_of(self)
        return HEADER_BYTES if data == NULL else data.end

    cpdef Py_ssize_t position_of(self, Py_ssize_t index) noexcept:
        cdef PackedData* data = listpack_of(self)
        cdef const unsigned char* at
        if data == NULL or index <= data.count // 2:
            return skipped(data, HEADER_BYTES, index)
        at = <const unsigned char*>data + data.end
        while index < data.count:
            at = entry_before(at)
            index += 1
        return at - <const unsigned char*>data

    cpdef Py_ssize_t index_of(self, Py_ssize_t position) noexcept:
        cdef PackedData* data = listpack_of(self)
        cdef Py_ssize_t at = HEADER_BYTES, index = 0
        position = 0 if data == NULL else min(position, <Py_ssize_t>data.end)
        while at < position:
            at += entry_bytes(<const unsigned char*>data + at)
            index += 1
        return index

    cpdef Py_ssize_t next_position(self, Py_ssize_t position) noexcept:
        return skipped(listpack_of(self), position, 1)

    cpdef Py_ssize_t previous_position(self, Py_ssize_t position) noexcept:
        cdef PackedData* data = listpack_of(self)
        if data == NULL or not HEADER_BYTES < position <= data.end:
            return HEADER_BYTES
        return entry_before(<const unsigned char*>data + position) - <const unsigned char*>data

    cpdef Py_ssize_t skip(self, Py_ssize_t position, Py_ssize_t count) noexcept:
        return skipped(listpack_of(self), position, count)

    cpdef Py_ssize_t find(self, bytes text, int step) noexcept:
        return self.find_from(HEADER_BYTES, text, step)

    cpdef Py_ssize_t find_from(self, Py_ssize_t position, bytes text, int step) noexcept:
        cdef Encoded element
        cdef PackedData* data = listpack_of(self)
        cdef const unsigned char* at
        cdef const unsigned char* end
        cdef Py_ssize_t line, left
        if data == NULL or text is None or position < HEADER_BYTES or PyBytes_GET_SIZE(text) > data.end + 20:
            return -1
        encode_text(&element, PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))
        at, end = <const unsigned char*>data + position, <const unsigned char*>data + data.end
        # Each step depends on the previous one, so the CPU cannot overlap the cache misses by itself.
        for line in range(min(end - at, <Py_ssize_t>PREFETCHED_BYTES_MAX) // CACHE_LINE_BYTES):
            fetch(<void*>(at + (line + 1) * CACHE_LINE_BYTES))
        while at < end:
            if entry_equals(at, &element):
                return at - <const unsigned char*>data
            at += entry_bytes(at)
            left = step - 1
            while left > 0 and at < end:
                at += entry_bytes(at)
                left -= 1
        return -1

    cpdef bytes element_at(self, Py_ssize_t position):
        return entry_object(entry_at(self, position))

    cpdef long long integer_at(self, Py_ssize_t position) except? -1:
        cdef const unsigned char* at = entry_at(self, position)
        if is_text(at):
            raise ValueError(position)
        return entry_integer(at)

    cpdef Py_ssize_t length_at(self, Py_ssize_t position) except -1:
        cdef char[DIGITS_MAX] buffer
        cdef const char* text
        return entry_text(entry_at(self, position), buffer, &text)

    cpdef bint equals(self, Py_ssize_t position, bytes text) except -1:
        cdef Encoded element
        encode(&element, text)
        return element.text_bytes <= BUFFER_BYTES_MAX and entry_equals(entry_at(self, position), &element)

    cpdef list elements_from(self, Py_ssize_t position, Py_ssize_t count, int step):
        cdef PackedData* data = listpack_of(self)
        cdef Py_ssize_t index = 0
        cdef list found
        if data == NULL or count <= 0 or position < HEADER_BYTES:
            return []
        count = min(count, <Py_ssize_t>data.count)
        found = PyList_New(count)
        while index < count and position < data.end:
            element = entry_object(<const unsigned char*>data + position)
            Py_INCREF(element)
            PyList_SET_ITEM(found, index, element)
            position = skipped(data, position, step)
            index += 1
        if index < count:
            del found[index:]
        return found

    cpdef list packed_elements(self):
        return self.elements_from(HEADER_BYTES, self.count(), 1)

    cpdef int write_elements(
        self, ReplyBuilder out, Py_ssize_t position, Py_ssize_t count, int step, int width=1
    ) except -1:
        cdef char[DIGITS_MAX] buffer
        cdef const char* text
        cdef const unsigned char* at = entry_at(self, position) if count > 0 else NULL
        cdef const unsigned char* end = self.buffer() + self.end()
        cdef Py_ssize_t size
        cdef int index
        while count > 0:
            for index in range(step):
                if at < end:
                    if index < width:
                        size = entry_text(at, buffer, &text)
                        out.bulk_at(text, size)
                    at += entry_bytes(at)
                elif index < width:
                    raise IndexError(position)
            count -= 1
        return 0

    cpdef int insert_elements(self, Py_ssize_t position, bytes first, bytes second=None) except -1:
        cdef Encoded one, other
        cdef unsigned char* at
        encode(&one, first)
        if second is None:
            write_entry(self.open_gap(position, 0, encoded_bytes(&one), 1), &one)
        else:
            encode(&other, second)
            at = self.open_gap(position, 0, encoded_bytes(&one) + encoded_bytes(&other), 2)
            write_entry(write_entry(at, &one), &other)
        return 0

    cpdef int set_element(self, Py_ssize_t position, bytes element) except -1:
        cdef Encoded new
        encode(&new, element)
        write_entry(self.open_gap(position, entry_bytes(entry_at(self, position)), encoded_bytes(&new), 0), &new)
        return 0

    cpdef int set_integer(self, Py_ssize_t position, long long value) except -1:
        cdef Encoded new
        encode_integer(&new, value)
        write_entry(self.open_gap(position, entry_bytes(entry_at(self, position)), encoded_bytes(&new), 0), &new)
        return 0

    cpdef int remove_elements(self, Py_ssize_t position, Py_ssize_t count) except -1:
        cdef Py_ssize_t stop = position, removed = 0, end = self.end()
        while removed < count and stop < end:
            stop += entry_bytes(entry_at(self, stop))
            removed += 1
        if removed:
            self.open_gap(position, stop - position, 0, -removed)
        return 0

    cpdef bint remove_group(self, bytes text, int size) except -1:
        cdef Py_ssize_t position = self.find_from(HEADER_BYTES, text, size)
        if position >= 0:
            self.remove_elements(position, size)
        return position >= 0

    cpdef int extend(self, list elements) except -1:
        cdef Encoded element
        cdef Py_ssize_t size = 0
        cdef unsigned char* at
        for each in elements:
            encode(&element, each)
            size += encoded_bytes(&element)
        if size:
            at = self.open_gap(self.end(), 0, size, len(elements))
            for each in elements:
                encode(&element, each)
                at = write_entry(at, &element)
        return 0

    cpdef int clear_packed(self) except -1:
        cdef PackedData* data = header_of(self)
        if data != NULL:
            data = self.resize(HEADER_BYTES)
            data.count = 0
            data.is_converted &= CONVERTED
        return 0

    cpdef int copy_packed(self, Packed other) except -1:
        cdef PackedData* data = header_of(other)
        if data != NULL and data != header_of(self):
            memcpy(self.resize(data.end), data, data.end)
        return 0

    cpdef bytes listpack(self):
        cdef PackedData* data = listpack_of(self)
        cdef Py_ssize_t size = self.end() - HEADER_BYTES
        cdef unsigned int total = LISTPACK_HEADER_BYTES + size + 1
        cdef unsigned short count = 0 if data == NULL else min(data.count, <unsigned int>COUNT_UNKNOWN)
        cdef bytes result = PyBytes_FromStringAndSize(NULL, total)
        cdef char* out = PyBytes_AS_STRING(result)
        memcpy(out, &total, 4)
        memcpy(out + 4, &count, 2)
        if size:
            memcpy(out + LISTPACK_HEADER_BYTES, <char*>data + HEADER_BYTES, size)
        out[total - 1] = <char>LISTPACK_END
        return result

    cpdef bint load_listpack(self, bytes data) except -1:
        cdef Py_ssize_t size = len(data) - LISTPACK_HEADER_BYTES - 1, count
        cdef const unsigned char* at = <const unsigned char*>PyBytes_AS_STRING(data)
        cdef unsigned int total
        cdef unsigned short declared
        if not 0 <= size <= SAFE_BYTES_MAX or at[len(data) - 1] != LISTPACK_END:
            return False
        memcpy(&total, at, 4)
        memcpy(&declared, at + 4, 2)
        at += LISTPACK_HEADER_BYTES
        count = checked_count(at, at + size)
        if total != len(data) or count < 0 or (declared != count and declared != COUNT_UNKNOWN):
            return False
        memcpy(self.open_gap(HEADER_BYTES, self.end() - HEADER_BYTES, size, count - self.count()), at, size)
        return True
