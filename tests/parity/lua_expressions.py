"""Generates random Lua expressions that call cjson, cmsgpack, struct and bit."""

from __future__ import annotations

import struct
from random import Random

SHOW = r"""
local function show(value, depth)
  local kind = type(value)
  if kind == 'string' then
    local function escape(character) return string.format('\\%03d', character:byte()) end
    return (string.format('%q', value):gsub('[^\32-\126]', escape))
  elseif kind == 'number' then return string.format('%.17g', value)
  elseif value == cjson.null then return 'null'
  elseif kind ~= 'table' then return kind == 'function' and kind or tostring(value)
  elseif depth > 30 then return '...' end
  local out, unordered = {}, false
  for key, item in next, value do
    out[#out + 1] = '[' .. show(key, depth + 1) .. ']=' .. show(item, depth + 1)
    local kind = type(key)
    unordered = unordered or kind == 'table' or kind == 'userdata' or kind == 'string' and #key > 31
  end
  if unordered then table.sort(out) end
  return '{' .. table.concat(out, ',') .. '}#' .. #value
end
local results = {}
local function try(call)
  local answers = {pcall(call)}
  local out = {}
  for index = 1, table.maxn(answers) do out[index] = show(answers[index], 0) end
  results[#results + 1] = table.concat(out, ' ')
end
local function all(...) return ... end
""".replace("\n", " ")
"""Lua helper code that is prepended to every test script, joined into one line. It defines `try`, which runs
a call and formats its results or error as text.
"""

KEY_LENGTH_MAX = 31
"""The longest string key in random Lua tables. With longer keys the iteration order differs between the
servers, because Redis's Lua hashes every byte of a string and Starling's stock Lua only some.
"""

NUMBERS: tuple[float, ...] = (
    0,
    -0.0,
    0.1,
    0.5,
    -0.5,
    1.5,
    2.5,
    1e14,
    1e15,
    123456789012345,
    2**53,
    2**53 + 2,
    1e100,
    5e-324,
    1e-45,
)
NUMBERS += (
    2.0**-130,
    3.4028234663852886e38,
    3.4028235677973366e38,
    3.5e38,
    1.7976931348623157e308,
    16777217,
    1e19,
)
BYTES = (
    b"",
    b"a",
    b"name",
    b"/",
    b'"',
    b"\\",
    b"\x7f",
    b"\0",
    b"\n\t\r\b\f\x1f",
    "é€😀".encode(),
    b"\xff\xfe",
    b"12",
    b"0x1F",
)


def quoted(data: bytes) -> str:
    """Formats bytes as a Lua string literal."""
    return (
        "'"
        + "".join(
            f"\\{byte:03d}" if byte < 32 or byte > 126 or byte in b"'\\" else chr(byte) for byte in data
        )
        + "'"
    )


def number(random: Random) -> str:
    sign = random.choice("  -")
    if random.random() < 0.3:
        power = 2 ** random.choice((5, 7, 8, 15, 16, 31, 32, 51, 52, 53, 54, 62, 63, 64, 65, 80))
        return f"{sign}({power} + {random.randint(-3, 3)})"
    if random.random() < 0.1:
        return sign + random.choice(("(1/0)", "(0/0)"))
    kinds: tuple[float, ...] = (
        random.randrange(300),
        random.randrange(2 ** random.randrange(1, 70)),
        random.choice(NUMBERS),
        random.random() * 10.0 ** random.randrange(-20, 20),
        round(random.random() * 1000, 2),
        struct.unpack("<f", struct.pack("<f", random.random()))[0],
    )
    return f"{sign}({random.choice(kinds)!r})"


def text(random: Random) -> bytes:
    if random.random() < 0.2:
        return bytes(random.randrange(256) for _ in range(random.choice((1, 5, 31, 32, 33, 255, 256))))
    return random.choice(BYTES) + random.choice(BYTES) * random.randrange(3)


def table(random: Random, depth: int) -> str:
    items = []
    is_list = random.random() < 0.4
    for _ in range(random.choice((0, 1, 2, 3, 5, 9, 17)[: 7 - depth])):
        key = random.randrange(7)
        key_prefix = ""
        if key < 2 and not is_list:
            key_prefix = f"[{quoted(text(random)[:KEY_LENGTH_MAX])}]="
        elif key == 2 and not is_list:
            key_prefix = f"[{number(random).replace('0/0', '1/0')}]="
        elif key == 3 and not is_list:
            key_prefix = f"[{random.randrange(1, 25)}]="
        items.append(key_prefix + value(random, depth + 1))
    return "{" + ",".join(items) + "}"


def value(random: Random, depth: int = 0) -> str:
    """Returns a Lua expression for a random value of any type."""
    kind = random.randrange(12)
    if kind < 4 - depth:
        return table(random, depth)
    if kind < 7:
        return number(random)
    if kind < 10:
        return quoted(text(random))
    return random.choice(("true", "false", "nil", "cjson.null", "true", "false", "all"))


def damaged(random: Random, data: bytes) -> bytes:
    """Returns the data unchanged, or with a few bytes deleted, replaced or inserted."""
    for _ in range(random.choice((0, 0, 1, 1, 2))):
        at = random.randrange(len(data) + 1)
        piece = random.choice(
            (b"", b"", b" ", b"\\", b'"', b"]", b"}", b",", b":", b"\0", b"0", b"e1", b"nan", b"\xc1")
        )
        data = data[:at] + (piece or bytes([random.randrange(256)])) + data[at + random.randrange(3) :]
    return data


def json(random: Random, depth: int = 0) -> bytes:
    """Returns random JSON, which may have invalid numbers or escapes."""
    space = random.choice((b"", b"", b"", b" ", b"\n  ", b"\t\r"))
    kind = random.randrange(12)
    if kind < 2 and depth < 5:
        return (
            b"["
            + space
            + b",".join(json(random, depth + 1) for _ in range(random.randrange(5)))
            + b"]"
            + space
        )
    if kind < 5 and depth < 5:
        pairs = [
            json_text(random) + space + b":" + json(random, depth + 1) for _ in range(random.randrange(5))
        ]
        return b"{" + (b"," + space).join(pairs) + space + b"}"
    if kind < 8:
        return space + json_text(random) + space
    if kind < 9:
        return random.choice((b"true", b"false", b"null", b" null "))
    return space + random.choice(
        (*JSON_NUMBERS, b"%r" % random.uniform(-1e6, 1e6), b"%d" % random.randrange(1 << 60))
    )


JSON_NUMBERS: tuple[bytes, ...] = (
    b"0",
    b"-0",
    b"007",
    b"1.",
    b"-.5",
    b".5",
    b"+1",
    b"1e5",
    b"1E+400",
    b"1e",
    b"0x1f",
    b"0x.8p1",
    b"-0X",
)
JSON_NUMBERS += (
    b"inf",
    b"-Infinity",
    b"nan",
    b"NaN(1_a)",
    b"-nan(",
    b"1.5.5",
    b"12e-3",
    b"0x",
    b"i",
    b"-",
    b"1-2",
)
ESCAPED: tuple[bytes, ...] = (
    b"abc",
    b"",
    b"id",
    b" ",
    b"\\n",
    b"\\/",
    b"\\\\",
    b'\\"',
    b"\\u0041",
    b"\\u00e9",
    b"\\u20AC",
    b"\\ud83d\\ude00",
)
ESCAPED += (b"\\ud83d", b"\\ude00", b"\\u0000", b"\\x", b"\\u12", b"\xc3\xa9", b"\x01", b"\x7f")


def json_text(random: Random) -> bytes:
    return (
        b'"'
        + b"".join(random.choice(ESCAPED[: random.choice((4, 12, 20))]) for _ in range(random.randrange(5)))
        + b'"'
    )


SWITCHES = ("true", "false", "nil")
NUMBER_SWITCHES = ("'null'", *SWITCHES)
BIT_NAMES = (
    "tobit",
    "tohex",
    "bnot",
    "bswap",
    "band",
    "bor",
    "bxor",
    "lshift",
    "rshift",
    "arshift",
    "rol",
    "ror",
)


def with_settings(random: Random, call: str) -> str:
    """Wraps a cjson call so that it runs on a new cjson instance with random settings."""
    settings = (
        f"encode_sparse_array({random.choice(SWITCHES)}, {random.randrange(4)}, {random.randrange(12)})",
        f"encode_max_depth({random.randrange(1, 5)})",
        f"decode_max_depth({random.randrange(1, 5)})",
        f"encode_number_precision({random.randrange(1, 15)})",
        f"encode_invalid_numbers({random.choice(NUMBER_SWITCHES)})",
        f"decode_invalid_numbers({random.choice(SWITCHES)})",
    )
    chosen = "".join(f"c.{setting} " for setting in random.sample(settings, random.randrange(1, 5)))
    return f"(function() local c = cjson.new() {chosen} local answer = c.{call} return answer end)()"


def cjson_encode(random: Random) -> str:
    call = f"encode({value(random)})"
    return with_settings(random, call) if random.random() < 0.3 else f"cjson.{call}"


def cjson_decode(random: Random) -> str:
    call = f"decode({quoted(damaged(random, json(random)))})"
    return with_settings(random, call) if random.random() < 0.3 else f"cjson.{call}"


def cjson_both_ways(random: Random) -> str:
    return f"cjson.decode(cjson.encode({table(random, 1)}))"


def cmsgpack_pack(random: Random) -> str:
    return f"cmsgpack.pack({','.join(value(random) for _ in range(random.choice((1, 1, 1, 2, 4))))})"


def cmsgpack_both_ways(random: Random) -> str:
    return f"cmsgpack.unpack({cmsgpack_pack(random)})"


def message(random: Random, depth: int = 0) -> bytes:
    """Returns random MessagePack, including type codes that cmsgpack.pack never writes."""
    kind = random.randrange(10)
    if kind < 3 and depth < 4:
        count = random.randrange(5)
        head = random.choice(
            (bytes([0x90 + count]), b"\xdc\0" + bytes([count]), b"\xdd\0\0\0" + bytes([count]))
        )
        return head + b"".join(message(random, depth + 1) for _ in range(count))
    if kind < 5 and depth < 4:
        count = random.randrange(4)
        head = random.choice(
            (bytes([0x80 + count]), b"\xde\0" + bytes([count]), b"\xdf\0\0\0" + bytes([count]))
        )
        return head + b"".join(message(random, depth + 1) for _ in range(2 * count))
    if kind < 6:
        data = text(random)[:31]
        return random.choice((bytes([0xA0 + len(data)]), b"\xd9" + bytes([len(data)]))) + data
    if kind < 7:
        return random.choice((b"\xc0", b"\xc2", b"\xc3", b"\x05", b"\xe1", b"\x7f"))
    code = random.choice(b"\xca\xcb\xcc\xcd\xce\xcf\xd0\xd1\xd2\xd3")
    size = {0xCA: 4, 0xCB: 8}.get(code) or 1 << (code & 3)
    return bytes([code]) + bytes(
        random.choice((0, 1, 127, 128, 255, random.randrange(256))) for _ in range(size)
    )


def cmsgpack_unpack(random: Random) -> str:
    data = quoted(damaged(random, b"".join(message(random) for _ in range(random.randrange(4)))))
    name = random.choice(("unpack", "unpack", "unpack_one", "unpack_limit"))
    offsets = [str(random.choice((0, 0, 1, 2, 3, 5, 20, -1))) for _ in range(random.randrange(3))]
    return f"cmsgpack.{name}({','.join([data, *offsets])})"


def layout(random: Random) -> tuple[str, list[str]]:
    """Returns a random format for Lua's struct.pack and matching values, all as Lua source text."""
    options, values = [], []
    for _ in range(random.randrange(1, 6)):
        options.append(random.choice(("", "", "<", ">", "!", "!4", "!2", " ", "!16", "x")))
        kind = random.choice(("b", "B", "h", "H", "l", "L", "T", "i", "I", "f", "d", "s", "c", "c0"))
        if kind in "iI" or kind == "c":
            kind += random.choice(("", *map(str, range(1, 10)), "16", "17"))
        options.append(kind)
        values.append(quoted(text(random)) if kind[0] in "sc" else number(random))
    if random.random() < 0.05:
        options.insert(random.randrange(len(options)), random.choice("z=3@i33"))
    return quoted("".join(options).encode()), values


def struct_pack(random: Random) -> str:
    options, values = layout(random)
    return f"struct.pack({','.join([options, *values])})"


def struct_unpack(random: Random) -> str:
    options, values = layout(random)
    data = quoted(bytes(random.choice((0, 1, 3, 127, 128, 255)) for _ in range(random.randrange(60))))
    if random.random() < 0.5:
        data = f"struct.pack({','.join([options, *values])})"
    return f"struct.unpack({options}, {data}, {random.choice((1, 1, 1, 2, 3, 9))})"


def struct_size(random: Random) -> str:
    return f"struct.size({layout(random)[0]})"


def bits(random: Random) -> str:
    name = random.choice(BIT_NAMES)
    values = [number(random) for _ in range(random.choice((1, 2, 2, 2, 3)))]
    return f"bit.{name}({','.join(values)})"


GENERATORS = (
    cjson_encode,
    cjson_decode,
    cjson_both_ways,
    cmsgpack_pack,
    cmsgpack_unpack,
    cmsgpack_both_ways,
    struct_pack,
    struct_unpack,
    struct_size,
    bits,
)
