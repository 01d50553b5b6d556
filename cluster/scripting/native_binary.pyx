# cython: cdivision=True
"""The fast paths of struct.lua and bit.lua, which work on the binary form of numbers."""

from libc.stdint cimport int32_t, int64_t, uint32_t, uint64_t
from libc.string cimport memcpy, memset, strlen

from starling.cluster.scripting.bridge cimport STRING, api
from starling.cluster.scripting.fast_path cimport (
    DECLINED, Job, begin_input, begin_output, int_argument, open_library, optional_int, push_output, put,
    put_byte, register, reserve, spend,
)
from starling.protocol.nan cimport is_nan

cdef enum:
    INTEGER_SIZE_MAX = 32
    ALIGNMENT = 8
    COUNT_MAX = 1 << 30
    SLOTS = 4  # the Lua stack slots needed for one more result

cdef enum Kind:
    INVALID, CONTROL, PADDING, CHARS, C_STRING, SIGNED, UNSIGNED, FLOAT

cdef enum Operation:
    TOBIT, BNOT, BSWAP, BAND, BOR, BXOR, LSHIFT, RSHIFT, ARSHIFT, ROL, ROR

cdef struct Format:
    const char* at
    bint is_big_endian
    size_t alignment
    size_t size, gap  # the bytes of the current option, and of the padding before it


cdef void register_binary(State lua) noexcept:
    open_library(lua, b"struct")
    register(lua, b"pack", pack)
    register(lua, b"unpack", unpack)
    register(lua, b"size", measure)
    open_library(lua, b"bit")
    register(lua, b"tobit", operate, TOBIT)
    register(lua, b"bnot", operate, BNOT)
    register(lua, b"bswap", operate, BSWAP)
    register(lua, b"band", operate, BAND)
    register(lua, b"bor", operate, BOR)
    register(lua, b"bxor", operate, BXOR)
    register(lua, b"lshift", operate, LSHIFT)
    register(lua, b"rshift", operate, RSHIFT)
    register(lua, b"arshift", operate, ARSHIFT)
    register(lua, b"rol", operate, ROL)
    register(lua, b"ror", operate, ROR)
    register(lua, b"tohex", to_hex)


# The struct library


cdef bint begin_format(Job* job, Format* layout) noexcept:
    if api.type(job.lua, 1) != STRING:
        return False
    layout.at, layout.is_big_endian, layout.alignment = api.tolstring(job.lua, 1, NULL), False, 1
    return True


cdef size_t read_count(Format* layout, size_t absent) noexcept:
    """Reads the number after an option. It stops once that exceeds COUNT_MAX."""
    cdef uint64_t count = 0
    if not c"0" <= layout.at[0] <= c"9":
        return absent
    while c"0" <= layout.at[0] <= c"9" and count <= COUNT_MAX:
        count = 10 * count + (layout.at[0] - c"0")
        layout.at += 1
    return min(count, <uint64_t>COUNT_MAX + 1)


cdef Kind read_option(Job* job, Format* layout, size_t offset) noexcept:
    """Reads the next option, whose data follows `offset` bytes."""
    cdef char letter = layout.at[0]
    cdef size_t mask
    spend(job, 0)
    layout.at += 1
    layout.size = layout.gap = 0
    if letter in b"bB":
        layout.size = 1
    elif letter in b"hH":
        layout.size = 2
    elif letter == c"f":
        layout.size = 4
    elif letter in b"lLTd":
        layout.size = 8
    elif letter in b"iI":
        layout.size = read_count(layout, 4)
        if not 1 <= layout.size <= INTEGER_SIZE_MAX:
            return INVALID
    else:
        return read_unaligned_option(layout, letter)
    mask = min(layout.size, layout.alignment) - 1
    layout.gap = (mask + 1 - (offset & mask)) & mask
    return FLOAT if letter in b"fd" else SIGNED if letter >= c"a" else UNSIGNED


cdef Kind read_unaligned_option(Format* layout, char letter) noexcept:
    if letter == c"s":
        return C_STRING
    if letter == c"c":
        layout.size = read_count(layout, 1)
        return CHARS if layout.size <= COUNT_MAX else INVALID
    if letter == c"x":
        layout.size = 1
        return PADDING
    if letter == c"!":
        layout.alignment = read_count(layout, ALIGNMENT)
        return CONTROL if layout.alignment and not layout.alignment & (layout.alignment - 1) else INVALID
    if letter in b"<>":
        layout.is_big_endian = letter == c">"
        return CONTROL
    return CONTROL if letter == c" " else INVALID


cdef int measure(Job* job) noexcept:
    cdef Format layout
    cdef Kind kind
    cdef size_t total = 0
    if not begin_format(job, &layout):
        return DECLINED
    while layout.at[0]:
        kind = read_option(job, &layout, total)
        total += layout.gap + layout.size
        if kind == INVALID or (kind != CONTROL and not layout.size) or total > COUNT_MAX:
            return DECLINED
    api.pushnumber(job.lua, total)
    return 1


cdef int pack(Job* job) noexcept:
    cdef Format layout
    cdef Kind kind
    cdef int index = 1
    if not begin_format(job, &layout):
        return DECLINED
    begin_output(job)
    while layout.at[0]:
        kind = read_option(job, &layout, job.size)
        if kind == PADDING:
            put_byte(job, 0)
        elif kind != CONTROL:
            index += 1
            if kind == INVALID or index > job.argc:
                return DECLINED
            if kind == CHARS or kind == C_STRING:
                if not pack_string(job, &layout, kind, index):
                    return DECLINED
            elif not pack_number(job, &layout, kind, index):
                return DECLINED
    return push_output(job)


cdef bint pack_string(Job* job, Format* layout, Kind kind, int index) noexcept:
    cdef size_t size
    cdef const char* text = api.tolstring(job.lua, index, &size)
    if text == NULL or size < layout.size:
        return False
    size = layout.size or size + (kind == C_STRING)  # Lua ends every string with a NUL.
    put(job, text, size)
    spend(job, size)
    return True


cdef bint pack_number(Job* job, Format* layout, Kind kind, int index) noexcept:
    cdef double number = api.tonumber(job.lua, index)
    cdef float single = <float>number
    cdef uint32_t single_bits
    cdef uint64_t bits
    cdef size_t at
    if is_nan(number) or (number == 0 and not api.isnumber(job.lua, index)):
        return False
    if kind != FLOAT:
        if not -9223372036854775808.0 <= number < 18446744073709551616.0:
            return False
        bits = <uint64_t><int64_t>number if number < 0 else <uint64_t>number
    elif layout.size == 4:
        memcpy(&single_bits, &single, 4)
        bits = single_bits
    else:
        memcpy(&bits, &number, 8)
    memset(reserve(job, layout.gap + layout.size), 0, layout.gap)
    job.size += layout.gap
    for at in range(layout.size):
        job.out[job.size + (layout.size - 1 - at if layout.is_big_endian else at)] = <char>bits
        bits >>= 8
    job.size += layout.size
    return True


cdef int unpack(Job* job) noexcept:
    cdef Format layout
    cdef Kind kind
    cdef int first = 1
    if not (begin_format(job, &layout) and begin_input(job, 2) and optional_int(job, 3, &first)):
        return DECLINED
    cdef const unsigned char* start = job.at
    if not 0 <= first - 1 <= job.end - start:
        return DECLINED
    job.at += first - 1
    while layout.at[0]:
        kind = read_option(job, &layout, job.at - start)
        if kind == INVALID or not api.checkstack(job.lua, SLOTS) or not unpack_value(job, &layout, kind):
            return DECLINED
    api.pushnumber(job.lua, job.at - start + 1)
    return api.gettop(job.lua) - job.argc


cdef bint unpack_value(Job* job, Format* layout, Kind kind) noexcept:
    cdef int previous
    cdef double number
    if kind == C_STRING:
        layout.size = strlen(<const char*>job.at) + 1
    elif kind == CHARS and not layout.size:  # c0 takes its size from the previous value, and replaces that.
        if api.gettop(job.lua) == job.argc or not int_argument(job, -1, &previous) or previous < 0:
            return False
        layout.size = previous
        api.settop(job.lua, -2)
    if layout.gap + layout.size > <size_t>(job.end - job.at):
        return False
    job.at += layout.gap
    if kind == CHARS or kind == C_STRING:
        api.pushlstring(job.lua, <const char*>job.at, layout.size - (kind == C_STRING))
        spend(job, layout.size)
    elif kind != CONTROL and kind != PADDING:
        number = read_number(job.at, layout, kind)
        if is_nan(number):
            return False
        api.pushnumber(job.lua, number)
    job.at += layout.size
    return True


cdef double read_number(const unsigned char* data, Format* layout, Kind kind) noexcept:
    cdef uint64_t bits = 0, sign = <uint64_t>1 << (8 * layout.size - 1) % 64
    cdef uint32_t single_bits
    cdef float single
    cdef double number
    cdef size_t at
    for at in range(layout.size):
        bits = bits << 8 | data[at if layout.is_big_endian else layout.size - 1 - at]
    if kind == UNSIGNED:
        return bits
    if kind == SIGNED:
        return <int64_t>(bits | ~(sign - 1) if bits >= sign else bits)
    if layout.size == 4:
        single_bits = <uint32_t>bits
        memcpy(&single, &single_bits, 4)
        return single
    memcpy(&number, &bits, 8)
    return number


# The bit library


cdef inline bint read_bits(State lua, int index, uint32_t* bits) noexcept:
    cdef double number = api.tonumber(lua, index)
    cdef double shifted = number + 6755399441055744.0  # SHIFTER in bit.lua
    cdef uint64_t mantissa
    memcpy(&mantissa, &shifted, 8)
    bits[0] = <uint32_t>mantissa
    return not is_nan(number) and (number != 0 or api.isnumber(lua, index))


cdef int operate(Job* job) noexcept:
    cdef int operation = job.path.variant, index
    cdef uint32_t bits, other
    if not read_bits(job.lua, 1, &bits):
        return DECLINED
    if operation == BNOT:
        bits = ~bits
    elif operation == BSWAP:
        bits = bits << 24 | (bits & 0xFF00) << 8 | (bits >> 8) & 0xFF00 | bits >> 24
    elif BAND <= operation <= BXOR:
        for index in range(2, job.argc + 1):
            if not read_bits(job.lua, index, &other):
                return DECLINED
            bits = bits & other if operation == BAND else bits | other if operation == BOR else bits ^ other
    elif operation != TOBIT:
        if not read_bits(job.lua, 2, &other):
            return DECLINED
        other = (-other if operation == ROR else other) & 31
        if operation == LSHIFT:
            bits <<= other
        elif operation == RSHIFT:
            bits >>= other
        elif operation == ARSHIFT:
            bits = <int32_t>bits >> <int>other
        else:
            bits = bits << other | bits >> (-other & 31)
    api.pushnumber(job.lua, <int32_t>bits)
    return 1


cdef int to_hex(Job* job) noexcept:
    cdef const char* letters = b"0123456789abcdef"
    cdef uint32_t bits, count = 8, at
    cdef char[8] text
    if not read_bits(job.lua, 1, &bits) or (job.argc > 1 and not read_bits(job.lua, 2, &count)):
        return DECLINED
    if <int32_t>count < 0:
        letters = b"0123456789ABCDEF"
        count = -count
    count = min(count, 8)
    for at in range(count):
        text[count - 1 - at] = letters[bits >> 4 * at & 15]
    api.pushlstring(job.lua, text, count)
    return 1
