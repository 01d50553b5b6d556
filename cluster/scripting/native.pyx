# cython: boundscheck=False, wraparound=False, cdivision=True
"""The Cython version of native.py, with the fast paths of cjson.lua and cmsgpack.lua.

Sources: RFC 8259 (JSON), https://github.com/msgpack/msgpack/blob/master/spec.md
"""

from cpython.object cimport PyObject
from libc.limits cimport INT_MAX
from libc.math cimport fabs, isfinite, rint, signbit
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stdio cimport snprintf
from libc.stdlib cimport strtod
from libc.string cimport memcpy, strncmp

from starling.cluster.scripting.bridge cimport (
    BOOLEAN, NIL, NUMBER, STRING, TABLE, UPVALUE, State, api, expose
)
from starling.cluster.scripting.fast_path cimport (
    DECLINED, EXTRA, NAME, Job, begin_input, begin_output, int_argument, open_library, open_native,
    optional_int, push_output, put, put_byte, register, reserve, spend,
)
from starling.cluster.scripting.native_binary cimport register_binary
from starling.cluster.scripting.native_sandbox cimport register_sandbox
from starling.protocol.doubles cimport read_decimal
from starling.protocol.nan cimport is_nan
from starling.protocol.resp.primitives cimport digits

cdef enum:
    DEPTH_MAX = 100  # This bounds the C stack. Deeper values are left to the Lua code.
    PACK_DEPTH_MAX = 16  # cmsgpack encodes a deeper table as nil.
    PACKED_MAX = 4000
    UNPACKED_MAX = 7000  # Closer to the limit of Lua's stack, the Lua code knows where Redis fails.
    PRECISION_MAX = 14
    SLOTS = 6  # the Lua stack slots needed for one level of nesting
    # What cjson.lua passes to accelerate().
    SETTINGS = EXTRA
    JSON_NULL = EXTRA - 1
    ARRAY_METATABLE = EXTRA - 2
    MARKS_ARRAYS_AT = 3  # where decode_json() keeps that setting on the stack


def native_functions(lua, calls):
    return expose(lua, open_functions, <void*>calls)()


cdef int open_functions(State lua) noexcept:
    open_native(lua, <PyObject*>api.touserdata(lua, UPVALUE))
    register_binary(lua)
    register_sandbox(lua)
    open_library(lua, b"cjson")
    register(lua, b"encode", encode_json)
    register(lua, b"decode", decode_json)
    register(lua, b"encode_sparse_array", sparse_options)
    register(lua, b"encode_max_depth", integer_option, INT_MAX)
    register(lua, b"decode_max_depth", integer_option, INT_MAX)
    register(lua, b"encode_number_precision", integer_option, PRECISION_MAX)
    register(lua, b"decode_array_with_array_mt", switch_option)
    register(lua, b"encode_keep_buffer", switch_option)
    register(lua, b"encode_invalid_numbers", switch_option)
    register(lua, b"decode_invalid_numbers", switch_option)
    open_library(lua, b"cmsgpack")
    register(lua, b"pack", pack)
    register(lua, b"unpack", unpack)
    register(lua, b"unpack_one", unpack_one)
    register(lua, b"unpack_limit", unpack_limit)
    api.settop(lua, 1)
    return 1


cdef int64_t array_length(Job* job, int table, int64_t* count, bint counts_all) noexcept:
    """Returns a table's highest key, or -1 if a key is not a positive integer. Sets `count` to the number of
    keys; after such a key, only if `counts_all` is set.
    """
    cdef State lua = job.lua
    cdef int64_t length = 0
    cdef double key
    count[0] = 0
    api.pushnil(lua)
    while api.next(lua, table):
        count[0] += 1
        if length >= 0:
            key = api.tonumber(lua, -2) if api.type(lua, -2) == NUMBER else 0
            if key >= 1 and key == rint(key):
                length = max(length, <int64_t>min(key, <double>INT_MAX + 1))
            elif counts_all:
                length = -1
            else:
                api.settop(lua, -3)
                return -1
        api.settop(lua, -2)
    return length


# cjson's settings


cdef int setting(Job* job, const char* name) noexcept:
    """Returns an integer or boolean setting."""
    cdef State lua = job.lua
    api.getfield(lua, SETTINGS, name)
    cdef int value = <int>api.tonumber(lua, -1) if api.type(lua, -1) == NUMBER else api.toboolean(lua, -1)
    api.settop(lua, -2)
    return value


cdef bint is_between(Job* job, int index, int least, int most) noexcept:
    """Returns whether an argument is an integer in this range, or is missing."""
    if index > job.argc:
        return True
    cdef double number = api.tonumber(job.lua, index)
    return api.type(job.lua, index) == NUMBER and least <= number <= most and number == <int>number


cdef int exchange(Job* job, int index, const char* name) noexcept:
    """Stores an argument as a setting unless it is missing, and pushes the setting."""
    if index > job.argc:
        api.getfield(job.lua, SETTINGS, name)
    else:
        api.pushvalue(job.lua, index)
        api.setfield(job.lua, SETTINGS, name)
        api.pushvalue(job.lua, index)
    return 1


cdef int integer_option(Job* job) noexcept:
    if job.argc > 1 or not is_between(job, 1, 1, job.path.variant):
        return DECLINED
    return exchange(job, 1, api.tolstring(job.lua, NAME, NULL))


cdef int switch_option(Job* job) noexcept:
    if job.argc > 1 or (job.argc and api.type(job.lua, 1) != BOOLEAN):
        return DECLINED
    return exchange(job, 1, api.tolstring(job.lua, NAME, NULL))


cdef int sparse_options(Job* job) noexcept:
    if job.argc > 3 or (job.argc and api.type(job.lua, 1) != BOOLEAN):
        return DECLINED
    if not (is_between(job, 2, 0, INT_MAX) and is_between(job, 3, 0, INT_MAX)):
        return DECLINED
    exchange(job, 1, b"sparse_convert")
    exchange(job, 2, b"sparse_ratio")
    exchange(job, 3, b"sparse_safe")
    return 3


# JSON encoding


cdef int encode_json(Job* job) noexcept:
    if job.argc != 1:
        return DECLINED
    begin_output(job)
    job.depth_max = min(setting(job, b"encode_max_depth"), <int>DEPTH_MAX)
    job.precision = setting(job, b"encode_number_precision")
    return push_output(job) if write_json(job, 1, 0) else DECLINED


cdef bint write_json(Job* job, int index, int depth) noexcept:
    cdef int kind = api.type(job.lua, index)
    spend(job, 0)
    if kind == STRING:
        write_string(job, index)
    elif kind == NUMBER:
        return write_number(job, api.tonumber(job.lua, index))
    elif kind == TABLE:
        return depth < job.depth_max and api.checkstack(job.lua, SLOTS) and write_table(job, index, depth + 1)
    elif kind == BOOLEAN:
        if api.toboolean(job.lua, index):
            put(job, b"true", 4)
        else:
            put(job, b"false", 5)
    elif kind == NIL or api.rawequal(job.lua, index, JSON_NULL):
        put(job, b"null", 4)
    else:
        return False
    return True


cdef bint write_table(Job* job, int table, int depth) noexcept:
    cdef State lua = job.lua
    cdef int top = api.gettop(lua), index, kind
    cdef int64_t count, length = array_length(job, table, &count, counts_all=False)
    cdef unsigned char lead = c"{"
    cdef bint is_marked = False
    if api.getmetatable(lua, table):
        api.pushlstring(lua, b"__is_cjson_array", 16)
        api.rawget(lua, -2)
        is_marked = api.toboolean(lua, -1)
        api.settop(lua, top)
    if length >= INT_MAX or (is_marked and length != count):
        return False
    if is_marked and length == 0:
        put(job, b"[]", 2)
        return True
    if length > count and length > setting(job, b"sparse_safe"):
        if 0 < count * setting(job, b"sparse_ratio") < length:
            if not setting(job, b"sparse_convert"):
                return False
            length = 0
    if length > 0:
        for index in range(1, length + 1):
            put_byte(job, c"," if index > 1 else c"[")
            api.rawgeti(lua, table, index)
            if not write_json(job, top + 1, depth):
                return False
            api.settop(lua, top)
        put_byte(job, c"]")
        return True
    api.pushnil(lua)
    while api.next(lua, table):
        put_byte(job, lead)
        kind, lead = api.type(lua, top + 1), c","
        if kind == STRING:
            write_string(job, top + 1)
        else:
            put_byte(job, c'"')
            if kind != NUMBER or not write_number(job, api.tonumber(lua, top + 1)):
                return False
            put_byte(job, c'"')
        put_byte(job, c":")
        if not write_json(job, top + 2, depth):
            return False
        api.settop(lua, top + 1)
    if lead == c"{":
        put_byte(job, lead)
    put_byte(job, c"}")
    return True


cdef char[256] ESCAPES  # the letter that follows the backslash in each byte's escape, or 0 if it needs none
cdef char[256] UNESCAPED  # the byte that each such letter stands for, except u


cdef void fill_escapes() noexcept:
    cdef const char* escaped = b'"\\/\b\t\n\f\r'
    cdef const char* letters = b'"\\/btnfr'
    cdef int at
    for at in range(32):
        ESCAPES[at] = c"u"
    ESCAPES[127] = c"u"
    for at in range(8):
        ESCAPES[<int>escaped[at]], UNESCAPED[<int>letters[at]] = letters[at], escaped[at]


fill_escapes()


cdef void write_string(Job* job, int index) noexcept:
    cdef size_t size
    cdef const unsigned char* at = <const unsigned char*>api.tolstring(job.lua, index, &size)
    cdef const unsigned char* end = at + size
    cdef const unsigned char* start
    cdef const char* hexadecimal = b"0123456789abcdef"
    cdef char* out
    spend(job, size)
    put_byte(job, c'"')
    while True:
        start = at
        while not ESCAPES[at[0]]:  # The NUL after the string stops this too.
            at += 1
        put(job, start, at - start)
        if at == end:
            break
        out = reserve(job, 6)
        out[0], out[1], out[2], out[3] = c"\\", ESCAPES[at[0]], c"0", c"0"
        out[4], out[5] = hexadecimal[at[0] >> 4], hexadecimal[at[0] & 15]
        job.size += 6 if out[1] == c"u" else 2
        at += 1
    put_byte(job, c'"')


cdef bint write_number(Job* job, double number) noexcept:
    """Writes a finite number as %.14g does, or with a lower precision. printf() is slow, so integers and
    numbers with up to four decimals do without it.
    """
    cdef char[32] text
    cdef char* end = text + sizeof(text)
    cdef char* start
    cdef double scaled = rint(fabs(number) * 10_000)
    if not isfinite(number) or not 1 <= job.precision <= 14:
        return False
    if job.precision == 14 and fabs(number) < 1e14 and number == rint(number):
        start = digits(end, <int64_t>fabs(number))
    elif job.precision == 14 and scaled < 1e14 and scaled / 10_000 == fabs(number):
        start = digits(end, 10_000 + <int64_t>scaled % 10_000)  # The leading 1 becomes the point.
        start[0] = c"."
        start = digits(start, <int64_t>scaled // 10_000)
        while (end - 1)[0] == c"0":
            end -= 1
    else:
        start = text
        end = start + snprintf(text, sizeof(text), b"%.*g", job.precision, fabs(number))
    if signbit(number):
        put_byte(job, c"-")
    put(job, start, end - start)
    return True


# JSON decoding


cdef int decode_json(Job* job) noexcept:
    """Accepts only numbers in standard notation."""
    if job.argc != 1 or not begin_input(job, 1):
        return DECLINED
    begin_output(job)
    api.getfield(job.lua, SETTINGS, b"decode_array_with_array_mt")
    job.depth_max = min(setting(job, b"decode_max_depth"), <int>DEPTH_MAX)
    spend(job, job.end - job.at)
    return 1 if read_json(job, 0) and skip_space(job) == 0 and job.at == job.end else DECLINED


cdef inline unsigned char skip_space(Job* job) noexcept:
    """Returns the first byte that is not whitespace, without consuming it."""
    while job.at[0] <= c" " and job.at[0] in b" \t\r\n":
        job.at += 1
    return job.at[0]


cdef inline bint accept(Job* job, unsigned char byte) noexcept:
    if skip_space(job) != byte:
        return False
    job.at += 1
    return True


cdef inline bint accept_word(Job* job, const char* word, size_t size) noexcept:
    if strncmp(<const char*>job.at, word, size):
        return False
    job.at += size
    return True


cdef bint read_json(Job* job, int depth) noexcept:
    cdef unsigned char byte = skip_space(job)
    spend(job, 0)
    if byte == c'"':
        job.at += 1
        return read_string(job)
    if byte == c"{" or byte == c"[":
        job.at += 1
        if depth >= job.depth_max or not api.checkstack(job.lua, SLOTS):
            return False
        api.createtable(job.lua, 0, 0)  # not presized, as in Redis, so that pairs() yields the same order
        return read_object(job, depth + 1) if byte == c"{" else read_array(job, depth + 1)
    if byte < c"a":
        return read_number(job)
    if accept_word(job, b"true", 4) or accept_word(job, b"false", 5):
        api.pushboolean(job.lua, byte == c"t")
        return True
    api.pushvalue(job.lua, JSON_NULL)
    return accept_word(job, b"null", 4)


cdef bint read_object(Job* job, int depth) noexcept:
    if accept(job, c"}"):
        return True
    while accept(job, c'"') and read_string(job) and accept(job, c":") and read_json(job, depth):
        api.rawset(job.lua, -3)
        if not accept(job, c","):
            return accept(job, c"}")
    return False


cdef bint read_array(Job* job, int depth) noexcept:
    cdef int count = 0
    if api.toboolean(job.lua, MARKS_ARRAYS_AT):
        api.pushvalue(job.lua, ARRAY_METATABLE)
        api.setmetatable(job.lua, -2)
    if accept(job, c"]"):
        return True
    while count < INT_MAX and read_json(job, depth):
        count += 1
        api.rawseti(job.lua, -2, count)
        if not accept(job, c","):
            return accept(job, c"]")
    return False


cdef inline bint skip_digits(Job* job) noexcept:
    cdef const unsigned char* start = job.at
    while c"0" <= job.at[0] <= c"9":
        job.at += 1
    return job.at > start


cdef bint read_number(Job* job) noexcept:
    cdef const char* start = <const char*>job.at
    cdef double number
    job.at += job.at[0] == c"-"
    if job.at[0] == c"0":
        job.at += 1
    elif not skip_digits(job):
        return False
    if job.at[0] == c".":
        job.at += 1
        if not skip_digits(job):
            return False
    if job.at[0] | 0x20 == c"e":
        job.at += 2 if job.at[1] == c"+" or job.at[1] == c"-" else 1
        if not skip_digits(job):
            return False
    if not read_decimal(start, <const char*>job.at - start, &number):
        number = strtod(start, NULL)
    api.pushnumber(job.lua, number)
    return True


cdef bint read_string(Job* job) noexcept:
    """Reads a string after its opening quote."""
    cdef const unsigned char* start
    cdef const unsigned char* at
    job.size = 0
    while True:
        start = at = job.at
        while at[0] != c'"' and at[0] != c"\\" and at[0]:
            at += 1
        if not at[0]:
            return False
        job.at = at + 1
        if at[0] == c'"' and not job.size:
            api.pushlstring(job.lua, <const char*>start, at - start)
            return True
        put(job, start, at - start)
        if at[0] == c'"':
            api.pushlstring(job.lua, job.out, job.size)
            return True
        if UNESCAPED[at[1]]:
            put_byte(job, UNESCAPED[at[1]])
            job.at += 1
        elif not read_unicode(job):
            return False


cdef int read_code_unit(Job* job) noexcept:
    """Reads a u and four hexadecimal digits. Returns -1 if they are missing."""
    cdef int code = 0, at
    cdef unsigned char digit
    if job.at[0] != c"u":
        return -1
    for at in range(1, 5):
        digit = job.at[at]
        if c"0" <= digit <= c"9":
            code = code << 4 | (digit - c"0")
        elif c"a" <= digit | 0x20 <= c"f":
            code = code << 4 | ((digit | 0x20) - c"a" + 10)
        else:
            return -1
    job.at += 5
    return code


cdef bint read_unicode(Job* job) noexcept:
    """Reads a \\u escape or a surrogate pair after its backslash, and writes it as UTF-8."""
    cdef int code = read_code_unit(job), low, more
    if 0xD800 <= code < 0xE000:
        low = read_code_unit(job) if code < 0xDC00 and accept_word(job, b"\\", 1) else -1
        code = 0x10000 + ((code - 0xD800) << 10) + (low - 0xDC00) if 0xDC00 <= low < 0xE000 else -1
    if code < 0:
        return False
    more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000)
    put_byte(job, (0xFF80 >> more if more else 0) | code >> 6 * more)
    while more:
        more -= 1
        put_byte(job, 0x80 | (code >> 6 * more) & 0x3F)
    return True


# MessagePack


cdef int pack(Job* job) noexcept:
    cdef int index
    if not 1 <= job.argc <= PACKED_MAX:
        return DECLINED
    begin_output(job)
    for index in range(1, job.argc + 1):
        if not pack_value(job, index, 0):
            return DECLINED
    return push_output(job)


cdef inline void put_coded(Job* job, unsigned char code, uint64_t value, int size) noexcept:
    """Writes a type byte and a big-endian integer of `size` bytes."""
    cdef char* out = reserve(job, 9)
    cdef int at
    out[0] = code
    for at in range(size):
        out[size - at] = <char>(value >> 8 * at)
    job.size += 1 + size


cdef bint pack_value(Job* job, int index, int depth) noexcept:
    cdef int kind = api.type(job.lua, index)
    cdef const char* text
    cdef size_t size = 0
    if kind == STRING:
        text = api.tolstring(job.lua, index, &size)
        if size < 32:
            put_byte(job, 0xA0 | size)
        elif size <= INT_MAX:
            put_coded(job, 0xD9 + (size > 0xFF) + (size > 0xFFFF), size, 1 << (size > 0xFF) + (size > 0xFFFF))
        else:
            return False
        put(job, text, size)
    elif kind == BOOLEAN:
        put_byte(job, 0xC3 if api.toboolean(job.lua, index) else 0xC2)
    elif kind == NUMBER:
        if not pack_number(job, api.tonumber(job.lua, index)):
            return False
    elif kind == TABLE and depth < PACK_DEPTH_MAX:
        if not (api.checkstack(job.lua, SLOTS) and pack_table(job, index, depth + 1)):
            return False
    else:
        put_byte(job, 0xC0)
    spend(job, size)
    return True


cdef bint pack_number(Job* job, double number) noexcept:
    cdef float single = <float>number
    cdef uint32_t single_bits
    cdef uint64_t bits
    cdef int64_t whole
    cdef int scale  # The integer takes 2 ** scale bytes.
    if is_nan(number):
        return False
    if -9223372036854775808.0 <= number < 9223372036854775808.0 and number == rint(number):
        whole = <int64_t>number
        if -32 <= whole < 128:
            put_byte(job, <unsigned char>whole)
        elif whole > 0:
            scale = (whole >> 8 != 0) + (whole >> 16 != 0) + (whole >> 32 != 0)
            put_coded(job, 0xCC + scale, whole, 1 << scale)
        else:
            scale = (~whole >> 7 != 0) + (~whole >> 15 != 0) + (~whole >> 31 != 0)
            put_coded(job, 0xD0 + scale, whole, 1 << scale)
    elif <double>single == number:
        memcpy(&single_bits, &single, 4)
        put_coded(job, 0xCA, single_bits, 4)
    else:
        memcpy(&bits, &number, 8)
        put_coded(job, 0xCB, bits, 8)
    return True


cdef bint pack_table(Job* job, int table, int depth) noexcept:
    cdef State lua = job.lua
    cdef int top = api.gettop(lua), index
    cdef int64_t count, length = array_length(job, table, &count, counts_all=True)
    cdef bint is_array = length == count, is_long = count > 0xFFFF
    if count < 16:
        put_byte(job, (0x90 if is_array else 0x80) | count)
    else:
        put_coded(job, (0xDC if is_array else 0xDE) + is_long, count, 2 << is_long)
    if is_array:
        for index in range(1, count + 1):
            api.rawgeti(lua, table, index)
            if not pack_value(job, top + 1, depth):
                return False
            api.settop(lua, top)
        return True
    api.pushnil(lua)
    while api.next(lua, table):
        if not (pack_value(job, top + 1, depth) and pack_value(job, top + 2, depth)):
            return False
        api.settop(lua, top + 1)
    return True


cdef int unpack(Job* job) noexcept:
    return unpack_values(job, INT_MAX) if job.argc == 1 and begin_input(job, 1) else DECLINED


cdef int unpack_one(Job* job) noexcept:
    return unpack_from(job, 2, limit=1)


cdef int unpack_limit(Job* job) noexcept:
    cdef int limit
    return unpack_from(job, 3, limit) if int_argument(job, 2, &limit) and limit > 0 else DECLINED


cdef int unpack_from(Job* job, int offset_index, int limit) noexcept:
    """Returns the next offset (-1 at the end), then the values."""
    cdef int offset = 0
    if not (begin_input(job, 1) and optional_int(job, offset_index, &offset)):
        return DECLINED
    cdef const unsigned char* start = job.at
    if not 0 <= offset <= job.end - start:
        return DECLINED
    job.at += offset
    cdef int count = unpack_values(job, limit)
    if count == DECLINED:
        return DECLINED
    api.pushnumber(job.lua, job.at - start if job.at < job.end else -1)
    api.insert(job.lua, job.argc + 1)
    return count + 1


cdef int unpack_values(Job* job, int limit) noexcept:
    cdef int count = 0
    while job.at < job.end and count < limit:
        count += 1
        if count > UNPACKED_MAX or not api.checkstack(job.lua, SLOTS) or not unpack_value(job, 0):
            return DECLINED
    return count


cdef inline bint take(Job* job, int size, uint64_t* value) noexcept:
    """Reads a big-endian integer of `size` bytes."""
    if job.end - job.at < size:
        return False
    value[0] = 0
    for _ in range(size):
        value[0] = value[0] << 8 | job.at[0]
        job.at += 1
    return True


cdef bint unpack_value(Job* job, int depth) noexcept:
    cdef uint64_t code, size
    spend(job, 0)
    if not take(job, 1, &code):
        return False
    if code < 0x80 or code >= 0xE0:
        api.pushnumber(job.lua, <signed char>code)
    elif code < 0xA0:
        return unpack_table(job, code & 15, code >= 0x90, depth)
    elif code < 0xC0:
        return unpack_string(job, code & 31)
    elif code == 0xC0:
        api.pushnil(job.lua)
    elif code == 0xC2 or code == 0xC3:
        api.pushboolean(job.lua, code & 1)
    elif 0xCA <= code <= 0xD3:
        return unpack_number(job, code)
    elif 0xD9 <= code <= 0xDB:
        return take(job, 1 << (code - 0xD9), &size) and unpack_string(job, size)
    elif code >= 0xDC:
        return take(job, 2 << (code & 1), &size) and unpack_table(job, size, code < 0xDE, depth)
    else:
        return False
    return True


cdef bint unpack_string(Job* job, uint64_t size) noexcept:
    if <uint64_t>(job.end - job.at) < size:
        return False
    api.pushlstring(job.lua, <const char*>job.at, size)
    job.at += size
    spend(job, size)
    return True


cdef bint unpack_number(Job* job, int code) noexcept:
    cdef int size = 1 << (code & 3), unused_bits = 64 - 8 * size
    cdef uint64_t bits
    cdef uint32_t single_bits
    cdef float single
    cdef double number
    if not take(job, size, &bits):
        return False
    if code == 0xCA:
        single_bits = <uint32_t>bits
        memcpy(&single, &single_bits, 4)
        number = single
    elif code == 0xCB:
        memcpy(&number, &bits, 8)
    elif code < 0xD0:
        number = <int64_t>bits  # As in Redis, an unsigned 64-bit integer is read as signed.
    else:
        number = <int64_t>(bits << unused_bits) >> unused_bits
    api.pushnumber(job.lua, number)
    return not is_nan(number)


cdef bint unpack_table(Job* job, uint64_t count, bint is_array, int depth) noexcept:
    cdef int index
    if count >= INT_MAX or depth >= DEPTH_MAX or not api.checkstack(job.lua, SLOTS):
        return False
    api.createtable(job.lua, 0, 0)
    for index in range(1, <int>count + 1):
        if not unpack_value(job, depth + 1):
            return False
        if is_array:
            api.rawseti(job.lua, -2, index)
        elif api.type(job.lua, -1) != NIL and unpack_value(job, depth + 1):
            api.rawset(job.lua, -3)
        else:
            return False
    return True
