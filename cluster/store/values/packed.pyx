# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of packed.py. The elements share one buffer, and each starts with a tag byte.

A tag below LONG is the length of a string. LONG is followed by a four-byte length. INTEGER + n is followed by
an n-byte integer, and DOUBLE by a score. A position is an element's byte offset in the buffer.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.mem cimport PyMem_Realloc
from libc.string cimport memcmp, memcpy, memmove

from starling.cluster.store.table cimport AN_OBJECT, POINTER_BYTES, held_in, release, value_of
from starling.protocol.resp.primitives cimport digits, read_integer

cdef enum:
    HEADER_BYTES = 9
    LONG = 0xF0
    INTEGER = 0xF0  # plus the integer's width in bytes
    DOUBLE = 0xF9
    DIGITS_MAX = 20
    ELEMENTS_MAX = 128
    BYTES_MAX = 8192


cdef struct Element:
    unsigned char[9] head  # a whole number or score, or the prefix of a string
    const char* text
    Py_ssize_t head_bytes, text_bytes


cdef inline Py_ssize_t size_of(const unsigned char* at) noexcept:
    """Returns the encoded size of an element, including its tag."""
    cdef unsigned int size
    if at[0] < LONG:
        return 1 + at[0]
    if at[0] > LONG:
        return 1 + at[0] - INTEGER if at[0] < DOUBLE else 9
    memcpy(&size, at + 1, 4)
    return 5 + <Py_ssize_t>size


cdef inline long long integer_at(const unsigned char* at) noexcept:
    cdef int unused = 8 * (8 - (at[0] - INTEGER))
    cdef unsigned long long value = 0
    memcpy(&value, at + 1, at[0] - INTEGER)  # assumes a little-endian CPU
    return <long long>(value << unused) >> unused


cdef inline double number_at(const unsigned char* at) noexcept:
    cdef double value
    if at[0] != DOUBLE:
        return <double>integer_at(at)
    memcpy(&value, at + 1, 8)
    return value


cdef inline void pack_integer(Element* element, long long value) noexcept:
    cdef int width = 1
    while width < 8 and not -(<long long>1 << (8 * width - 1)) <= value < <long long>1 << (8 * width - 1):
        width += 1
    element.head[0], element.head_bytes, element.text_bytes = INTEGER + width, 1 + width, 0
    memcpy(element.head + 1, &value, width)


cdef int pack(Element* element, object item) except -1:
    """Fills `element` with the tag and bytes that encode `item`, a string or a score, in a collection's
    buffer.
    """
    cdef long long value
    cdef double score
    cdef unsigned int size
    element.text = NULL
    if type(item) is float:
        score = item
        # -0 must stay a double
        if -1e15 < score < 1e15 and score == <long long>score and (score or 1 / score > 0):
            pack_integer(element, <long long>score)
        else:
            element.head[0], element.head_bytes, element.text_bytes = DOUBLE, 9, 0
            memcpy(element.head + 1, &score, 8)
        return 0
    element.text = PyBytes_AS_STRING(<bytes?>item)
    size = <unsigned int>PyBytes_GET_SIZE(item)
    if read_integer(element.text, size, &value):
        pack_integer(element, value)
        return 0
    element.text_bytes = PyBytes_GET_SIZE(item)
    if size < LONG:
        element.head[0], element.head_bytes = size, 1
    else:
        element.head[0], element.head_bytes = LONG, 5
        memcpy(element.head + 1, &size, 4)
    return 0


cdef inline Py_ssize_t text_of(const unsigned char* at, char* buffer, const char** text) noexcept:
    """Points `text` at an element's bytes and returns their length.

    An integer is formatted into `buffer`, which must hold DIGITS_MAX bytes.
    """
    if at[0] < LONG:
        text[0] = <const char*>at + 1
        return at[0]
    if at[0] == LONG:
        text[0] = <const char*>at + 5
        return size_of(at) - 5
    text[0] = digits(buffer + DIGITS_MAX, integer_at(at))
    return buffer + DIGITS_MAX - text[0]


cdef inline object element_of(const unsigned char* at):
    cdef char[DIGITS_MAX] buffer
    cdef const char* text
    cdef Py_ssize_t size
    if at[0] == DOUBLE:
        return number_at(at)
    size = text_of(at, buffer, &text)
    return PyBytes_FromStringAndSize(text, size)


@cython.no_gc
cdef class Packed(CollectionView):
    cdef PackedData* _packed(self) noexcept:
        """Returns the buffer with the collection's serialized elements, or NULL if the collection is empty or
        large.
        """
        return <PackedData*>held_in(self._home) if self._home._text_bytes == self._code else NULL

    cpdef LargeCollection large(self):
        if self._home._text_bytes != AN_OBJECT:
            return None
        held = <object>held_in(self._home)
        return <LargeCollection>held if type(held) is LargeCollection else None

    cpdef LargeCollection enlarge(self, object members, object order=None):
        cdef LargeCollection large = LargeCollection(type(self), members, order, self.is_converted())
        self._home.value = large
        return large

    def take(self, Packed other):
        cdef short code = self._home._text_bytes
        cdef void* held = held_in(self._home)
        other.move_to(self._home)
        self._code = other._code
        release(code, held)

    def held_bytes(self):
        cdef PackedData* elements = self._packed()
        return 0 if elements == NULL else elements.end

    cpdef bint is_converted(self) noexcept:
        cdef PackedData* elements = self._packed()
        cdef LargeCollection large
        if elements != NULL:
            return elements.is_converted
        large = self.large()
        return large is not None and large.is_converted

    cpdef mark_converted(self):
        cdef LargeCollection large = self.large()
        cdef PackedData* elements = self._packed()
        if large is not None:
            large.is_converted = True
        else:
            elements = self._resize(HEADER_BYTES) if elements == NULL else elements
            elements.is_converted = True

    cpdef Py_ssize_t end(self) noexcept:
        cdef PackedData* elements = self._packed()
        return HEADER_BYTES if elements == NULL else elements.end

    cpdef Py_ssize_t count(self) noexcept:
        cdef PackedData* elements = self._packed()
        return 0 if elements == NULL else elements.count

    cpdef list packed_elements(self):
        cdef list found = []
        cdef const unsigned char* at = <const unsigned char*>self._packed()
        cdef const unsigned char* end = at + self.end()
        if at != NULL:
            at += HEADER_BYTES
            while at < end:
                found.append(element_of(at))
                at += size_of(at)
        return found

    cpdef dict pairs(self):
        cdef dict found = {}
        cdef const unsigned char* at = <const unsigned char*>self._packed()
        cdef const unsigned char* end = at + self.end()
        cdef const unsigned char* value_at
        if at != NULL:
            at += HEADER_BYTES
            while at < end:
                value_at = at + size_of(at)
                found[element_of(at)] = element_of(value_at)
                at = value_at + size_of(value_at)
        return found

    cpdef Py_ssize_t position_of(self, Py_ssize_t index) noexcept:
        cdef const unsigned char* begin = <const unsigned char*>self._packed()
        cdef Py_ssize_t at = HEADER_BYTES, end = self.end()
        while index > 0 and at < end:
            at += size_of(begin + at)
            index -= 1
        return at

    cpdef Py_ssize_t next_position(self, Py_ssize_t position) noexcept:
        return position + size_of(<const unsigned char*>self._packed() + position)

    cpdef object element_at(self, Py_ssize_t position):
        return element_of(<const unsigned char*>self._packed() + position)

    cpdef double score_at(self, Py_ssize_t position) noexcept:
        return number_at(<const unsigned char*>self._packed() + position)

    cpdef Py_ssize_t find(self, bytes text, int step) noexcept:
        cdef Element element
        cdef const unsigned char* begin = <const unsigned char*>self._packed()
        cdef const unsigned char* at = begin + HEADER_BYTES
        cdef const unsigned char* end = begin + self.end()
        if begin == NULL:
            return -1
        pack(&element, text)
        while at < end:
            if (
                at[0] == element.head[0]
                and not memcmp(at, element.head, element.head_bytes)
                and not memcmp(at + element.head_bytes, element.text, element.text_bytes)
            ):
                return at - begin
            at += size_of(at)
            if step == 2:
                at += size_of(at)
        return -1

    cpdef bint replace_elements(self, Py_ssize_t position, Py_ssize_t removed, object elements) except -1:
        cdef Element element
        cdef Py_ssize_t end = self.end(), stop = position, added = 0, more = -removed
        cdef unsigned char* at
        while removed:
            stop = self.next_position(stop)
            removed -= 1
        for each in elements:
            pack(&element, each)
            added += element.head_bytes + element.text_bytes
            more += 1
        if added and (self.count() + more > ELEMENTS_MAX or end + added - (stop - position) > BYTES_MAX):
            return False
        if position + added > stop:
            self._resize(end + added - (stop - position))
        at = <unsigned char*>self._packed()
        if at == NULL:
            return True
        memmove(at + position + added, at + stop, end - stop)
        at += position
        for each in elements:
            pack(&element, each)
            memcpy(at, element.head, element.head_bytes)
            memcpy(at + element.head_bytes, element.text, element.text_bytes)
            at += element.head_bytes + element.text_bytes
        if position + added < stop:
            self._resize(end + added - (stop - position))
        self._packed().count += more
        return True

    cdef PackedData* _resize(self, Py_ssize_t end) except NULL:
        cdef PackedData* elements = self._packed()
        cdef bint is_new = elements == NULL
        if self._home._text_bytes == self._code:
            elements = <PackedData*>PyMem_Realloc(elements, end)
        if elements == NULL:
            raise MemoryError
        if is_new:
            elements.count, elements.is_converted = 0, False
        elements.end = end
        memcpy(value_of(self._home), &elements, POINTER_BYTES)
        return elements

    cpdef bint remove_group(self, bytes text, int size) except -1:
        cdef Py_ssize_t position = self.find(text, size)
        if position >= 0:
            self.replace_elements(position, size, ())
        return position >= 0

    cpdef Py_ssize_t packed_rank(self, double score, bytes member, bint inclusive) noexcept:
        cdef char[DIGITS_MAX] buffer
        cdef const char* text
        cdef const unsigned char* at = <const unsigned char*>self._packed()
        cdef const unsigned char* end = at + self.end()
        cdef const unsigned char* score_at
        cdef Py_ssize_t rank = 0, size, own = PyBytes_GET_SIZE(member)
        cdef double other
        cdef int order
        if at == NULL:
            return 0
        at += HEADER_BYTES
        while at < end:
            score_at = at + size_of(at)
            other = number_at(score_at)
            if other > score:
                break
            if other == score:
                size = text_of(at, buffer, &text)
                order = memcmp(text, PyBytes_AS_STRING(member), min(size, own)) or (size > own) - (size < own)
                if order > 0 or (not order and not inclusive):
                    break
            at = score_at + size_of(score_at)
            rank += 1
        return rank

    cpdef list scored(self, Py_ssize_t start, Py_ssize_t stop):
        cdef list found = []
        cdef const unsigned char* at = <const unsigned char*>self._packed()
        cdef const unsigned char* score_at
        cdef Py_ssize_t left = min(stop, self.count() // 2) - start
        if left > 0:
            at += self.position_of(2 * start)
        while left > 0:
            score_at = at + size_of(at)
            found.append((element_of(at), number_at(score_at)))
            at = score_at + size_of(score_at)
            left -= 1
        return found

    # Deprecated aliases, kept because custom Python commands may use them

    def words(self):
        return self.packed_elements()

    def word(self, place):
        return self.element_at(place)

    def place(self, index):
        return self.position_of(index)

    def after(self, place):
        return self.next_position(place)

    def number(self, place):
        return self.score_at(place)

    def splice(self, place, gone, words):
        return self.replace_elements(place, gone, words)

    def drop(self, text, words):
        return self.remove_group(text, words)

    def rank_of(self, score, member, behind):
        return self.packed_rank(score, member, behind)

    def is_marked(self):
        return self.is_converted()

    def mark(self):
        self.mark_converted()
