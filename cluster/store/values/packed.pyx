# cython: boundscheck=False, wraparound=False, cdivision=True
"""The twin of packed.py: the words in one piece of memory, each behind a byte that says what it is.

Up to LONG that is the size of a text; behind LONG stand four bytes with the size; INTEGER and above say how many
bytes an integer has; and DOUBLE is a score. A place is a word's distance from the beginning.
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
    INTEGER = 0xF0  # and how many bytes it has
    DOUBLE = 0xF9
    DIGITS_MAX = 20
    WORDS_MAX = 128
    BYTES_MAX = 8192


cdef struct Word:
    unsigned char[9] head  # all of a number, or what stands before a text
    const char* text
    Py_ssize_t head_bytes, text_bytes


cdef inline Py_ssize_t size_of(const unsigned char* at) noexcept:
    """With all that belongs to it."""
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
    memcpy(&value, at + 1, at[0] - INTEGER)  # the lowest byte first, as on all machines that we know
    return <long long>(value << unused) >> unused


cdef inline double number_at(const unsigned char* at) noexcept:
    cdef double value
    if at[0] != DOUBLE:
        return <double>integer_at(at)
    memcpy(&value, at + 1, 8)
    return value


cdef inline void pack_integer(Word* word, long long value) noexcept:
    cdef int width = 1
    while width < 8 and not -(<long long>1 << (8 * width - 1)) <= value < <long long>1 << (8 * width - 1):
        width += 1
    word.head[0], word.head_bytes, word.text_bytes = INTEGER + width, 1 + width, 0
    memcpy(word.head + 1, &value, width)


cdef int pack(Word* word, object thing) except -1:
    """A text, or a score."""
    cdef long long value
    cdef double score
    cdef unsigned int size
    word.text = NULL
    if type(thing) is float:
        score = thing
        if -1e15 < score < 1e15 and score == <long long>score and (score or 1 / score > 0):  # -0 is no integer
            pack_integer(word, <long long>score)
        else:
            word.head[0], word.head_bytes, word.text_bytes = DOUBLE, 9, 0
            memcpy(word.head + 1, &score, 8)
        return 0
    word.text, size = PyBytes_AS_STRING(<bytes?>thing), <unsigned int>PyBytes_GET_SIZE(thing)
    if read_integer(word.text, size, &value):
        pack_integer(word, value)
        return 0
    word.text_bytes = PyBytes_GET_SIZE(thing)
    if size < LONG:
        word.head[0], word.head_bytes = size, 1
    else:
        word.head[0], word.head_bytes = LONG, 5
        memcpy(word.head + 1, &size, 4)
    return 0


cdef inline Py_ssize_t text_of(const unsigned char* at, char* room, const char** text) noexcept:
    """A word as text: where it is, which may be in `room` (DIGITS_MAX), and its size."""
    if at[0] < LONG:
        text[0] = <const char*>at + 1
        return at[0]
    if at[0] == LONG:
        text[0] = <const char*>at + 5
        return size_of(at) - 5
    text[0] = digits(room + DIGITS_MAX, integer_at(at))
    return room + DIGITS_MAX - text[0]


cdef inline object word_of(const unsigned char* at):
    cdef char[DIGITS_MAX] room
    cdef const char* text
    cdef Py_ssize_t size
    if at[0] == DOUBLE:
        return number_at(at)
    size = text_of(at, room, &text)
    return PyBytes_FromStringAndSize(text, size)


@cython.no_gc
cdef class Packed(View):
    cdef Words* _words(self) noexcept:
        """NULL where there are none."""
        return <Words*>held_in(self._home) if self._home._text_bytes == self._code else NULL

    cpdef Large large(self):
        if self._home._text_bytes != AN_OBJECT:
            return None
        held = <object>held_in(self._home)
        return <Large>held if type(held) is Large else None

    cpdef Large enlarge(self, object members, object order=None):
        cdef Large large = Large(type(self), members, order, self.is_marked())
        self._home.value = large
        return large

    def take(self, Packed other):
        cdef short code = self._home._text_bytes
        cdef void* held = held_in(self._home)
        other.move_to(self._home)
        self._code = other._code
        release(code, held)

    def held_bytes(self):
        cdef Words* words = self._words()
        return 0 if words == NULL else words.end

    cpdef bint is_marked(self) noexcept:
        cdef Words* words = self._words()
        cdef Large large
        if words != NULL:
            return words.is_marked
        large = self.large()
        return large is not None and large.is_marked

    cpdef mark(self):
        cdef Large large = self.large()
        cdef Words* words = self._words()
        if large is not None:
            large.is_marked = True
        else:
            words = self._resize(HEADER_BYTES) if words == NULL else words
            words.is_marked = True

    cpdef Py_ssize_t end(self) noexcept:
        cdef Words* words = self._words()
        return HEADER_BYTES if words == NULL else words.end

    cpdef Py_ssize_t count(self) noexcept:
        cdef Words* words = self._words()
        return 0 if words == NULL else words.count

    cpdef list words(self):
        cdef list found = []
        cdef const unsigned char* at = <const unsigned char*>self._words()
        cdef const unsigned char* end = at + self.end()
        if at != NULL:
            at += HEADER_BYTES
            while at < end:
                found.append(word_of(at))
                at += size_of(at)
        return found

    cpdef dict pairs(self):
        cdef dict found = {}
        cdef const unsigned char* at = <const unsigned char*>self._words()
        cdef const unsigned char* end = at + self.end()
        cdef const unsigned char* value_at
        if at != NULL:
            at += HEADER_BYTES
            while at < end:
                value_at = at + size_of(at)
                found[word_of(at)] = word_of(value_at)
                at = value_at + size_of(value_at)
        return found

    cpdef Py_ssize_t place(self, Py_ssize_t index) noexcept:
        cdef const unsigned char* begin = <const unsigned char*>self._words()
        cdef Py_ssize_t at = HEADER_BYTES, end = self.end()
        while index > 0 and at < end:
            at += size_of(begin + at)
            index -= 1
        return at

    cpdef Py_ssize_t after(self, Py_ssize_t place) noexcept:
        return place + size_of(<const unsigned char*>self._words() + place)

    cpdef object word(self, Py_ssize_t place):
        return word_of(<const unsigned char*>self._words() + place)

    cpdef double number(self, Py_ssize_t place) noexcept:
        return number_at(<const unsigned char*>self._words() + place)

    cpdef Py_ssize_t find(self, bytes text, int step) noexcept:
        cdef Word word
        cdef const unsigned char* begin = <const unsigned char*>self._words()
        cdef const unsigned char* at = begin + HEADER_BYTES
        cdef const unsigned char* end = begin + self.end()
        if begin == NULL:
            return -1
        pack(&word, text)
        while at < end:
            if (
                at[0] == word.head[0]
                and not memcmp(at, word.head, word.head_bytes)
                and not memcmp(at + word.head_bytes, word.text, word.text_bytes)
            ):
                return at - begin
            at += size_of(at)
            if step == 2:
                at += size_of(at)
        return -1

    cpdef bint splice(self, Py_ssize_t place, Py_ssize_t gone, object words) except -1:
        cdef Word word
        cdef Py_ssize_t end = self.end(), stop = place, added = 0, more = -gone
        cdef unsigned char* at
        while gone:
            stop = self.after(stop)
            gone -= 1
        for each in words:
            pack(&word, each)
            added += word.head_bytes + word.text_bytes
            more += 1
        if added and (self.count() + more > WORDS_MAX or end + added - (stop - place) > BYTES_MAX):
            return False
        if place + added > stop:
            self._resize(end + added - (stop - place))
        at = <unsigned char*>self._words()
        if at == NULL:
            return True
        memmove(at + place + added, at + stop, end - stop)
        at += place
        for each in words:
            pack(&word, each)
            memcpy(at, word.head, word.head_bytes)
            memcpy(at + word.head_bytes, word.text, word.text_bytes)
            at += word.head_bytes + word.text_bytes
        if place + added < stop:
            self._resize(end + added - (stop - place))
        self._words().count += more
        return True

    cdef Words* _resize(self, Py_ssize_t end) except NULL:
        cdef Words* words = self._words()
        cdef bint is_new = words == NULL
        if self._home._text_bytes == self._code:
            words = <Words*>PyMem_Realloc(words, end)
        if words == NULL:
            raise MemoryError
        if is_new:
            words.count, words.is_marked = 0, False
        words.end = end
        memcpy(value_of(self._home), &words, POINTER_BYTES)
        return words

    cpdef bint drop(self, bytes text, int words) except -1:
        cdef Py_ssize_t place = self.find(text, words)
        if place >= 0:
            self.splice(place, words, ())
        return place >= 0

    cpdef Py_ssize_t rank_of(self, double score, bytes member, bint behind) noexcept:
        cdef char[DIGITS_MAX] room
        cdef const char* text
        cdef const unsigned char* at = <const unsigned char*>self._words()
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
                size = text_of(at, room, &text)
                order = memcmp(text, PyBytes_AS_STRING(member), min(size, own)) or (size > own) - (size < own)
                if order > 0 or (not order and not behind):
                    break
            at = score_at + size_of(score_at)
            rank += 1
        return rank

    cpdef list scored(self, Py_ssize_t start, Py_ssize_t stop):
        cdef list found = []
        cdef const unsigned char* at = <const unsigned char*>self._words()
        cdef const unsigned char* score_at
        cdef Py_ssize_t left = min(stop, self.count() // 2) - start
        if left > 0:
            at += self.place(2 * start)
        while left > 0:
            score_at = at + size_of(at)
            found.append((word_of(at), number_at(score_at)))
            at = score_at + size_of(score_at)
            left -= 1
        return found
