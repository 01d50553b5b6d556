# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of kernels.py. Its estimates use a rounded query, and only its first batch is sorted."""

cimport cython
from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer
from cpython.bytearray cimport PyByteArray_FromStringAndSize
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.math cimport INFINITY, NAN, fabs, sqrt, sqrtf
from libc.stdlib cimport strtol
from libc.string cimport memcpy

cdef extern from *:
    """
    #define VECTOR(type, count) type __attribute__((vector_size(count * sizeof(type)), aligned(1), may_alias))
    #define INLINE static inline __attribute__((always_inline))
    typedef VECTOR(float, 8) floats;
    typedef VECTOR(double, 4) doubles;
    typedef VECTOR(int, 8) ints;
    typedef VECTOR(unsigned, 8) words;
    typedef VECTOR(float, 4) four_floats;
    typedef VECTOR(long long, 2) longs;
    typedef unsigned char byte;
    enum { FLOAT32, FLOAT64, FLOAT16, BFLOAT16, INT8, UINT8, GROUP = 32 };

    /* Sums products or squared differences, and meanwhile fetches the row `ahead` into the cache. */
    #define DEFINE_SUM(name, type, lanes, width) \\
    INLINE type name(const type* a, const type* b, int size, int is_l2, const type* ahead) { \\
        lanes first = {0}, second = {0}; \\
        type total = 0; \\
        int at = 0; \\
        for (; at < (size & ~15); at += 2 * width) { \\
            const lanes *x = (const lanes*)(a + at), *y = (const lanes*)(b + at); \\
            __builtin_prefetch(ahead + at); \\
            first += is_l2 ? (x[0] - y[0]) * (x[0] - y[0]) : x[0] * y[0]; \\
            second += is_l2 ? (x[1] - y[1]) * (x[1] - y[1]) : x[1] * y[1]; \\
        } \\
        lanes both = first + second; \\
        for (int lane = 0; lane < width; lane++) total += both[lane]; \\
        for (; at < size; at++) total += is_l2 ? (a[at] - b[at]) * (a[at] - b[at]) : a[at] * b[at]; \\
        return total; \\
    }
    DEFINE_SUM(sum_floats, float, floats, 8)
    DEFINE_SUM(sum_doubles, double, doubles, 4)

    #define EIGHT(p) {(p)[0], (p)[1], (p)[2], (p)[3], (p)[4], (p)[5], (p)[6], (p)[7]}
    INLINE void widen_eight(int element, const byte* in, floats* out) {
        if (element == INT8) {
            *out = __builtin_convertvector(((ints)EIGHT((const signed char*)in)), floats);
        } else if (element == UINT8) {
            *out = __builtin_convertvector(((ints)EIGHT(in)), floats);
        } else if (element == BFLOAT16) {
            *out = (floats)((words)EIGHT((const unsigned short*)in) << 16);
        } else {  /* Moves the exponent's bias, and then repairs subnormal numbers, infinity and NaN. */
            words bits = EIGHT((const unsigned short*)in), size = bits & 0x7FFF;
            words is_tiny = (words)((ints)size < 0x400), is_special = (words)((ints)size >= 0x7C00);
            words normal = ((size << 13) + (112 << 23)) | (is_special & 0x7F800000);
            words tiny = (words)(__builtin_convertvector((ints)size, floats) * 0x1p-24f);
            *out = (floats)((tiny & is_tiny) | (normal & ~is_tiny) | (bits ^ size) << 16);
        }
    }

    typedef struct {
        int element, size, is_l2, is_unit, normalizes;
        float square;  /* of the query's length */
        const void* query;
        double limit;
        long split;  /* the offset from the low halves of this row to the high ones, or 0 */
        float* wide;  /* has room for `size` + 8 numbers */
        float* dealt;  /* the query, with the even numbers of each 16 before the odd ones */
    } Metric;

    /* Whether a row is certain to be beyond the limit. A low half changes a number by less than 0.8%, and the
       rest of the 1% covers rounding. */
    #define TERM(x, y) (is_l2 ? (x - y) * (x - y) : is_unit ? x * y : x * y + 0.01f * MAGNITUDE(x * y))
    #define MAGNITUDE(x) (floats)((words)(x) & 0x7FFFFFFF)
    INLINE int is_ruled_out(const Metric* m, const byte* row, const byte* ahead, int is_l2, int is_unit) {
        const unsigned short* high = (const unsigned short*)row;
        const float* query = m->query;
        floats first = {0}, second = {0};
        long at = 0;
        #pragma GCC unroll 4
        for (long end = m->size & ~15; at < end; at += 16) {
            words pairs = *(const words*)(high + at);  /* An even number serves as an odd one's low half. */
            const floats even = (floats)(pairs << 16), odd = (floats)pairs, *y = (floats*)(m->dealt + at);
            __builtin_prefetch(ahead + 2 * at);
            first += TERM(even, y[0]), second += TERM(odd, y[1]);
        }
        floats s = first + second;
        float sum = (is_unit ? 0.02f : 0) + ((s[0] + s[1]) + (s[2] + s[3])) + ((s[4] + s[5]) + (s[6] + s[7]));
        for (; at < m->size; at++) {
            float x = ((floats)((words){high[at]} << 16))[0], y = query[at];
            sum += is_l2 ? (x - y) * (x - y) : x * y + 0.01f * fabsf(x * y);
        }
        if (!isfinite(sum + m->square)) return 0;
        if (!is_l2) return 1 - 1e-6 - sum > m->limit;
        double length = 0.99 * sqrtf(sum) - 0.01 * sqrtf(m->square);
        return length > 1e-15 && length * length > m->limit;
    }

    /* The distance may be given as infinite if it is beyond the limit. */
    INLINE double plain_distance(const Metric* m, const byte* row, const byte* ahead) {
        int size = m->size, element = m->element;
        if (element == FLOAT64) {
            double sum = sum_doubles((const double*)row, m->query, size, m->is_l2, (const double*)ahead);
            return m->is_l2 ? sum : 1 - sum;
        }
        const float *x = (const float*)row, *next = (const float*)ahead;
        if (m->split) {
            const unsigned short *high = (const unsigned short*)row, *low = high - m->split / 2;
            int at = 0;
            if (m->is_l2 ? is_ruled_out(m, row, ahead, 1, 0)
                : m->is_unit ? is_ruled_out(m, row, ahead, 0, 1) : is_ruled_out(m, row, ahead, 0, 0))
                return INFINITY;
            for (; at + 8 <= size; at += 8)
                *(words*)(m->wide + at) = (words)EIGHT(high + at) << 16 | (words)EIGHT(low + at);
            for (; at < size; at++) *(words*)(m->wide + at) = (words){(unsigned)high[at] << 16 | low[at]};
            x = next = m->wide;
        } else if (element != FLOAT32) {
            int at = 0, width = element >= INT8 ? 1 : 2;
            unsigned short rest[8] = {0};
            for (; at + 8 <= size; at += 8) widen_eight(element, row + at * width, (floats*)(m->wide + at));
            memcpy(rest, row + at * width, (size - at) * width);
            widen_eight(element, (const byte*)rest, (floats*)(m->wide + at));
            x = m->wide;
        }
        if (m->is_l2) return sum_floats(x, m->query, size, 1, next);
        float product = sum_floats(x, m->query, size, 0, next);
        return 1 - (m->normalizes ? product / sqrtf(sum_floats(x, x, size, 0, x) * m->square) : product);
    }

    /* The product of a code and the query's offset is `scale` times the sum of its entries, less `shift`. */
    typedef struct {
        int size;  /* of a code in bytes */
        float base, spread, scale, shift;
        byte* entries;  /* 16 for each half of a code's bytes, all below 128 */
    } Tables;

    INLINE void finish(const Tables* t, const byte* group, const ints* sums, float* out) {
        const floats* terms = (const floats*)(group + t->size * GROUP);
        for (int at = 0; at < 4; at++) {
            floats products = __builtin_convertvector(sums[at], floats) * t->scale - t->shift;
            floats bounds = t->base + terms[at] - terms[4 + at] * products - terms[8 + at] * t->spread;
            words is_known = (words)(bounds < __builtin_inff());
            ((words*)out)[at] = ((words)bounds & is_known) | (~is_known & 0xFF800000);  /* or -infinity */
        }
    }

    static void plain_estimate(const Tables* t, const byte* group, float* out) {
        int sums[GROUP];
        for (int row = 0; row < GROUP; row++) {
            int sum = 0;
            for (int at = 0; at < t->size * GROUP; at += GROUP)
                sum += t->entries[at + (group[at + row] & 15)] + t->entries[at + 16 + (group[at + row] >> 4)];
            sums[row / 2 + row % 2 * 16] = sum;
        }
        finish(t, group, (const ints*)sums, out);
    }

    #if defined(__x86_64__) && defined(__GNUC__)
    #include <immintrin.h>
    #define has_avx2() __builtin_cpu_supports("avx2")
    typedef VECTOR(unsigned short, 16) shorts;

    __attribute__((target("avx2")))
    static double avx2_distance(const Metric* m, const byte* row, const byte* ahead) {
        return plain_distance(m, row, ahead);
    }

    #define LOOK_UP(table, at) (shorts)_mm256_shuffle_epi8( \\
        _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i*)(table))), (__m256i)((at) & 0x0F0F))
    #define HALF(sums, which) (ints)_mm256_cvtepu16_epi32(_mm256_extracti128_si256((__m256i)sums, which))
    __attribute__((target("avx2")))
    static void avx2_estimate(const Tables* t, const byte* group, float* out) {
        ints sums[4] = {0};
        for (long at = 0, size = t->size * GROUP; at < size;) {
            shorts even = {0}, odd = {0};  /* They can hold the sum of 256 bytes. */
            for (long end = Py_MIN(size, at + 256 * GROUP); at < end; at += GROUP) {
                shorts codes = *(const shorts*)(group + at);
                shorts found = LOOK_UP(t->entries + at, codes) + LOOK_UP(t->entries + at + 16, codes >> 4);
                __builtin_prefetch(group + at + 2048);
                even += found;
                odd += found >> 8;
            }
            even -= odd << 8;
            sums[0] += HALF(even, 0), sums[1] += HALF(even, 1);
            sums[2] += HALF(odd, 0), sums[3] += HALF(odd, 1);
        }
        finish(t, group, sums, out);
    }
    #else
    #define has_avx2() 0
    #define avx2_distance plain_distance
    #define avx2_estimate plain_estimate
    #endif

    /* Multiplies two matrices. `width` is a multiple of 8. */
    static void multiply(const float* a, const float* b, float* out, long height, long inner, long width) {
        for (long row = 0; row < height; row++)
            for (long column = 0; column < width; column += 8) {
                four_floats first = {0}, second = {0}, *to = (four_floats*)(out + row * width + column);
                for (long at = 0; at < inner; at++) {
                    const four_floats* from = (const four_floats*)(b + at * width + column);
                    first += a[row * inner + at] * from[0], second += a[row * inner + at] * from[1];
                }
                to[0] = first, to[1] = second;
            }
    }

    /* Returns the next position whose bound is within the limit, or `end`, which is a multiple of 16. */
    INLINE long next_within(const float* bounds, long at, long end, float limit) {
        for (; at < end; at++) {
            const four_floats* b = (const four_floats*)(bounds + at);
            if (bounds[at] <= limit) break;
            if (at & 15) continue;
            longs any = (longs)((b[0] <= limit) | (b[1] <= limit) | (b[2] <= limit) | (b[3] <= limit));
            if (!(any[0] | any[1])) at += 15;
        }
        return at;
    }
    """
    ctypedef unsigned char byte
    enum: GROUP

    ctypedef struct Metric:
        int element, size, is_l2, is_unit, normalizes
        float square
        const void* query
        double limit
        long split
        float* wide
        float* dealt

    ctypedef struct Tables:
        int size
        float base, spread, scale, shift
        byte* entries

    bint has_avx2()
    float sum_floats(const float* a, const float* b, int size, bint is_l2, const float* ahead)
    double plain_distance(const Metric* metric, const byte* row, const byte* ahead)
    double avx2_distance(const Metric* metric, const byte* row, const byte* ahead)
    void plain_estimate(const Tables* tables, const byte* group, float* out)
    void avx2_estimate(const Tables* tables, const byte* group, float* out)
    void multiply(const float* a, const float* b, float* out, long height, long inner, long width)
    long next_within(const float* bounds, long at, long end, float limit)

cdef enum:
    MAX_BLOCKS = 64
    MAX_BATCH = 2048
    MAX_SORTED = 64

BLOCKS_PER_STEP = MAX_BLOCKS
PREFERS_SPLIT_BLOCKS = True
USES_AVX2 = has_avx2()

cdef tuple ELEMENTS = ("FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8")
cdef double ROUNDING = 1e-6


cdef const void* start_of(object buffer) except? NULL:
    cdef Py_buffer view
    PyObject_GetBuffer(buffer, &view, PyBUF_SIMPLE)
    PyBuffer_Release(&view)
    return view.buf


def row_of(space, blob):
    if space.element != "FLOAT32" or not space.normalizes_on_write:
        return space.row(blob)
    cdef long at, size = len(blob) // 4
    cdef bytes row = PyBytes_FromStringAndSize(<const char*>start_of(blob), 4 * size)
    cdef float* numbers = <float*><char*>row
    cdef double square = 0
    for at in range(size):
        square += <double>numbers[at] * numbers[at]
    cdef float length = sqrt(square)
    for at in range(size):
        numbers[at] /= length
    return row


cdef unsigned long long DIGITS_MAX = 10**17
cdef double POWERS[50]
POWERS[:] = [10.0**each for each in range(50)]


def blob_of_json(space, bytes text):
    """Parses the usual arrays of FLOAT32 itself, and leaves all others and their errors to the space."""
    if space.element != "FLOAT32" or not text.startswith(b"["):
        return space.blob_of_json(text)
    cdef long at, size = space.dimensions
    cdef bytes blob = PyBytes_FromStringAndSize(NULL, 4 * size)
    cdef const char* position = text
    for at in range(size):
        position = read_number(position + 1, <float*><char*>blob + at)
        if position == NULL or position[0] != (c"]" if at == size - 1 else c","):
            return space.blob_of_json(text)
    return blob


cdef inline const char* read_number(const char* at, float* out) noexcept:
    """Returns the end, or NULL. The double can be off in its last bit, which a float hardly ever shows."""
    cdef bint is_negative = at[0] == c"-", is_fraction = False
    cdef unsigned long long digits = 0
    cdef long scale = 0
    cdef char* end
    at += is_negative
    if not c"0" <= at[0] <= c"9":
        return NULL
    while (c"0" <= at[0] <= c"9" or at[0] == c".") and digits < DIGITS_MAX:
        if at[0] == c".":
            is_fraction = True
        else:
            digits, scale = 10 * digits + (at[0] - c"0"), scale + is_fraction
        at += 1
    if at[0] == c"e" and at[1] == c"-":
        scale += min(strtol(at + 2, &end, 10), 99)
        at = end
    if scale >= 50 or (is_negative and not digits):
        return NULL
    out[0] = (-1.0 if is_negative else 1.0) * digits / POWERS[scale]
    return at


cdef bytes rotate(encoder, row):
    """Encoder.rotated() for one row of FLOAT32, without the fixed costs of numpy."""
    cdef long at, turn, height = len(encoder.left), width = len(encoder.right), size = height * width
    cdef bytearray memory = bytearray(8 * size)
    cdef float* grid = <float*><char*>memory
    cdef const float* flips = <const float*>start_of(encoder.flips)
    memcpy(grid, start_of(row), len(row))
    for turn in range(len(encoder.flips)):
        for at in range(size):
            grid[at] *= flips[turn * size + at]
        multiply(<const float*>start_of(encoder.left), grid, grid + size, height, height, width)
        multiply(grid + size, <const float*>start_of(encoder.right), grid, height, width, width)
    return PyBytes_FromStringAndSize(<char*>grid, 4 * size)


@cython.final
cdef class Scan:
    cdef Metric metric
    cdef Tables tables
    cdef bytes query, rotated, mask, center
    cdef bytearray scratch, bounds_memory
    cdef list blocks
    cdef float* bounds
    cdef float margin
    cdef unsigned capacity, shift
    cdef const char* is_wanted
    cdef long mask_size, row_bytes, cursor, end
    cdef bint uses_avx2, needs_sorting
    # These are valid only within measure(), because writes move the memory of a block.
    cdef const byte* rows[MAX_BLOCKS]
    cdef const unsigned* ids[MAX_BLOCKS]
    cdef long splits[MAX_BLOCKS]
    cdef unsigned chosen[MAX_BATCH]

    def __init__(self, space, unsigned capacity, query, encoder, float margin, mask):
        if space.element == "FLOAT32":
            self.query, rotated = bytes(query), rotate(encoder, query) if encoder else b""
        else:
            self.query = space.numbers(query).tobytes()
            rotated = encoder.rotated(query).tobytes() if encoder else b""
        self.rotated, self.mask = rotated, mask
        self.is_wanted, self.mask_size = self.mask, len(mask)
        self.capacity, self.margin, self.row_bytes = capacity, margin, space.row_bytes
        self.uses_avx2, self.shift = USES_AVX2, (<object>capacity).bit_length() - 1
        cdef int at, size = space.dimensions
        cdef const float* numbers = <const float*><const char*>self.query
        self.scratch = bytearray(len(rotated) + 4 * (2 * size + 16))
        self.tables.size = len(rotated) // 32
        self.tables.entries = self.scratch
        cdef float* dealt = <float*>(<size_t>(self.tables.entries + len(rotated) + 31) // 32 * 32)
        for at in range(size & ~15):
            dealt[(at & ~15) + (at & 1) * 8 + (at >> 1 & 7)] = numbers[at]
        self.metric = Metric(
            ELEMENTS.index(space.element), size, space.is_l2, space.normalizes_on_write,
            space.normalizes_on_read, sum_floats(numbers, numbers, size, False, numbers), numbers, 0, 0,
            dealt + size, dealt,
        )

    def begin(self, list blocks):
        if len(blocks) > MAX_BLOCKS:
            raise ValueError("too many blocks for one step")
        self.blocks, self.cursor, self.end = blocks, 0, len(blocks) * self.capacity
        self.needs_sorting = self.tables.size > 0
        self.bounds_memory = PyByteArray_FromStringAndSize(NULL, 4 * self.end)
        self.bounds = <float*><char*>self.bounds_memory
        cdef float* out = self.bounds
        cdef long at, estimated, count
        for block in blocks:
            estimated = self.estimate(block.codes, block.center, out) if self.tables.size else 0
            count = len(block.ids)
            for at in range(estimated, self.capacity):
                out[at] = -INFINITY if at < count else NAN
            out += self.capacity

    def measure(self, long count, double limit):
        cdef long at, size = 0
        if self.cursor == self.end:
            return None
        for at, block in enumerate(self.blocks):
            self.splits[at] = len(block.rows) // 2 if block.is_split else 0
            self.rows[at] = <const byte*>start_of(block.rows) + self.splits[at]
            self.ids[at] = <const unsigned*>start_of(block.ids)
        if self.needs_sorting:
            self.needs_sorting = False
            size = self.choose_lowest(min(count, <long>MAX_SORTED), limit)
        else:
            size = self.choose_next(min(count, <long>MAX_BATCH), limit)
        cdef list found = []
        cdef double distance
        cdef const byte *row
        cdef const byte *ahead
        for at in range(size):
            row, ahead = self.row_at(self.chosen[at]), self.row_at(self.chosen[min(at + 4, size - 1)])
            self.metric.limit, self.metric.split = limit, self.splits[self.chosen[at] >> self.shift]
            distance = self.distance_of(row, ahead)
            self.bounds[self.chosen[at]] = NAN
            if not distance > limit:
                found.append((distance, self.id_at(self.chosen[at])))
        return found

    def measure_ids(self, ids, list homes, rows):
        cdef list found = []
        cdef const byte* row
        for id_ in ids:
            block = homes[id_]
            self.metric.limit, self.metric.split = INFINITY, len(block.rows) // 2 if block.is_split else 0
            row = <const byte*>start_of(block.rows) + self.metric.split
            row += <long>rows[id_] * (self.row_bytes >> (self.metric.split > 0))
            found.append((self.distance_of(row, row), id_))
        return found

    cdef inline double distance_of(self, const byte* row, const byte* ahead) noexcept:
        if self.uses_avx2:
            return avx2_distance(&self.metric, row, ahead)
        return plain_distance(&self.metric, row, ahead)

    cdef inline const byte* row_at(self, unsigned at) noexcept:
        cdef unsigned block = at >> self.shift
        return self.rows[block] + (at & self.capacity - 1) * (self.row_bytes >> (self.splits[block] > 0))

    cdef inline unsigned id_at(self, unsigned at) noexcept:
        return self.ids[at >> self.shift][at & self.capacity - 1]

    cdef inline long next_wanted(self, long at, float limit) noexcept:
        while True:
            at = next_within(self.bounds, at, self.end, limit)
            if at == self.end or (self.id_at(at) < self.mask_size and self.is_wanted[self.id_at(at)]):
                return at
            at += 1

    cdef long choose_next(self, long count, float limit) except -1:
        cdef long stop, size = 0, at = self.cursor, last = self.capacity - 1
        cdef const unsigned* ids
        while size < count and (at := next_within(self.bounds, at, self.end, limit)) < self.end:
            ids, stop = self.ids[at >> self.shift], (at | last) + 1
            while at < stop and size < count and self.bounds[at] <= limit:
                self.chosen[size] = at
                # A branch on the filter would be unpredictable. The byte after a bytes object is 0.
                size += self.is_wanted[min(<long>ids[at & last], self.mask_size)] != 0
                at += 1
        self.cursor = at
        return size

    cdef long choose_lowest(self, long count, float limit) except -1:
        """Chooses by an insertion sort. It leaves out the rows without an estimate, which promise nothing."""
        cdef long slot, size = 0, at = self.next_wanted(0, limit)
        while at < self.end:
            if self.bounds[at] > -INFINITY:
                size += size < count
                slot = size - 1
                while slot and self.bounds[self.chosen[slot - 1]] > self.bounds[at]:
                    self.chosen[slot] = self.chosen[slot - 1]
                    slot -= 1
                self.chosen[slot] = at
                if size == count:
                    limit = self.bounds[self.chosen[size - 1]]
            at = self.next_wanted(at + 1, limit)
        return size

    cdef long estimate(self, bytearray codes, bytes center, float* out) except -1:
        """Writes the bounds of a block's encoded rows, and returns their number."""
        cdef long at, group_bytes = (self.tables.size + 12) * GROUP, groups = len(codes) // group_bytes
        cdef const byte* first = codes
        if groups and center is not self.center:
            self.center = center
            self.fill_tables(<const float*><const char*>self.rotated, <const float*><const char*>center)
        for at in range(groups):
            if self.uses_avx2:
                avx2_estimate(&self.tables, first + at * group_bytes, out + at * GROUP)
            else:
                plain_estimate(&self.tables, first + at * group_bytes, out + at * GROUP)
        return groups * GROUP

    cdef void fill_tables(self, const float* query, const float* center) noexcept:
        cdef int at, bit, entry, weight, total = 0, size = 8 * self.tables.size
        cdef float square = sum_floats(query, center, size, True, center)
        cdef float product = sum_floats(query, center, size, False, center)
        cdef double four, step = 1e-30
        cdef int weights[4]
        cdef byte* table
        self.tables.base = square if self.metric.is_l2 else 1 - product - ROUNDING * (1 + fabs(product))
        self.tables.spread = self.margin * sqrtf(square)
        if not square < INFINITY:  # With such a spread, every row is measured.
            return
        for at in range(0, size, 4):
            four = 0
            for bit in range(at, at + 4):
                four += fabs(query[bit] - center[bit])
            step = max(step, four / 125)  # Rounding adds up to 2 to an entry.
        for at in range(0, size, 4):
            table = self.tables.entries + 4 * at
            table[0] = 0
            for bit in range(4):
                weights[bit] = weight = <int>((query[at + bit] - center[at + bit]) / step + 128.5) - 128
                table[0] += max(-weight, 0)
                total += abs(weight)
            for bit in range(4):
                for entry in range(1 << bit):
                    table[(1 << bit) + entry] = table[entry] + weights[bit]
        self.tables.scale, self.tables.shift = 2 * step, total * step
