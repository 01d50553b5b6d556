-- The `cjson` library available to Redis scripts: JSON encoding and decoding.

local byte, char, concat, find, floor = string.byte, string.char, table.concat, string.find, math.floor
local format, getinfo, getmetatable, gsub, huge = string.format, debug.getinfo, getmetatable, string.gsub, math.huge
local lower, match, newproxy, next, select, sub = string.lower, string.match, newproxy, next, select, string.sub
local setmetatable, tonumber, tostring, type = setmetatable, tonumber, tostring, type
local rawget, raw_metatable = rawget, debug.getmetatable

local fail = (...)(getinfo(1, 'S').source)
local native = select(2, ...) -- fast paths in C; see native.py
local INT_MAX = 2 ^ 31 - 1
local PRECISION_MAX = 14

-- The limit on a C function's Lua stack slots. Redis stops nesting there, whatever the configured depth.
local SLOTS_MAX = 8000

-- JSON null. In Redis it is a NULL pointer, so it prints as one here too.
local null = newproxy(true)
getmetatable(null).__tostring = function() return 'userdata: (nil)' end
getmetatable(null).__metatable = false

-- The metatable of decoded arrays after decode_array_with_array_mt(true). It keeps an empty one an array.
local ARRAY = {__is_cjson_array = true}
native.array_metatable = ARRAY -- for sandbox.lua, which keeps scripts from changing it

-- The state of the current call: its settings, its nesting depth, and the stack slots that Redis would use.
local settings, depth, slots

-- Encoding

local ESCAPES = {
  ['"'] = '\\"', ['\\'] = '\\\\', ['/'] = '\\/', ['\127'] = '\\u007f',
  ['\b'] = '\\b', ['\t'] = '\\t', ['\n'] = '\\n', ['\f'] = '\\f', ['\r'] = '\\r',
}
for code = 0, 31 do
  ESCAPES[char(code)] = ESCAPES[char(code)] or format('\\u%04x', code)
end

-- PLAIN finds the end of a prefix that needs no escaping, and SPECIAL matches a character that does. The most
-- frequent character ranges come first, for speed.
local PLAIN = '^[]-~0-[ #-.!\128-\255]*()'
local SPECIAL = '[^]-~0-[ #-.!\128-\255]'

-- Caches of encoded object keys, which repeat often: one for an object's first key and one for the others.
local KEYS_MAX = 1000
local KEY_LENGTH_MAX = 100
local first_keys, next_keys, key_count = {}, {}, 0

local function written_key(keys, lead, key)
  local text = lead .. gsub(key, SPECIAL, ESCAPES) .. '":'
  if #key <= KEY_LENGTH_MAX then
    if key_count == KEYS_MAX then
      first_keys, next_keys, key_count = {}, {}, 0
    else
      keys[key], key_count = text, key_count + 1
    end
  end
  return text
end

local NUMBER_FORMATS = {}
for precision = 1, PRECISION_MAX do NUMBER_FORMATS[precision] = '%.' .. precision .. 'g' end

local function number_text(value)
  if value - value ~= 0 then
    local invalid = settings.encode_invalid_numbers
    if not invalid then fail('Cannot serialise number: must not be NaN or Inf') end
    if invalid == 'null' then return 'null' end
    return value ~= value and 'nan' or value > 0 and 'inf' or '-inf'
  end
  return format(NUMBER_FORMATS[settings.encode_number_precision], value)
end

-- Returns the length of a sparse table that is encoded as an array, or 0 if it is an object. As in Redis,
-- infinity counts as an integer, and a key too large for an int becomes negative.
local function array_length(value)
  local count, length = 0, 0
  for key in next, value do
    if type(key) ~= 'number' or key < 1 or key % 1 ~= 0 and key ~= huge then return 0 end
    if key > length then length = key <= INT_MAX and key or -INT_MAX end
    count = count + 1
  end
  local ratio = settings.sparse_ratio
  if length > settings.sparse_safe and ratio > 0 and length > count * ratio then
    if not settings.sparse_convert then fail('Cannot serialise table: excessively sparse array') end
    return 0
  end
  return length
end

local put

local function put_object(out, n, value)
  local keys, lead = first_keys, '{"'
  for key, item in next, value do
    n = n + 1
    local text = keys[key]
    if not text then
      if type(key) == 'string' then
        text = written_key(keys, lead, key)
      elseif type(key) == 'number' then
        text = lead .. number_text(key) .. '":'
      else
        fail('Cannot serialise ' .. type(key) .. ': table key must be a number or string')
      end
    end
    out[n] = text
    if type(item) == 'string' then
      if match(item, PLAIN) <= #item then item = gsub(item, SPECIAL, ESCAPES) end
      n = n + 1
      out[n] = '"' .. item .. '"'
    else
      n = put(out, n, item)
    end
    keys, lead = next_keys, ',"'
  end
  out[n + 1] = lead == '{"' and '{}' or '}'
  return n + 1
end

-- Appends a value's JSON to the `n` pieces in `out`, and returns the new number of pieces.
function put(out, n, value)
  local kind = type(value)
  if kind == 'string' then
    if match(value, PLAIN) <= #value then value = gsub(value, SPECIAL, ESCAPES) end
    out[n + 1] = '"' .. value .. '"'
  elseif kind == 'number' then
    if settings.encode_number_precision == PRECISION_MAX and value - value == 0 then
      out[n + 1] = value -- table.concat formats it with the default precision
    else
      out[n + 1] = number_text(value)
    end
  elseif kind == 'table' then
    depth = depth + 1
    if depth > settings.encode_max_depth or slots + 3 > SLOTS_MAX then
      fail('Cannot serialise, excessive nesting (' .. depth .. ')')
    end
    local length, meta = 0, raw_metatable(value)
    local is_marked = meta and rawget(meta, '__is_cjson_array')
    if is_marked then
      length = #value
    else
      for key in next, value do
        if key ~= length + 1 then
          length = array_length(value)
          break
        end
        length = key
      end
    end
    if is_marked and length == 0 then
      n = n + 1
      out[n] = '[]'
    elseif length > 0 then
      slots = slots + 1
      out[n + 1] = '['
      n = n + 1
      for index = 1, length do
        n = put(out, n, rawget(value, index)) + 1
        out[n] = ','
      end
      out[n] = ']'
      slots = slots - 1
    else
      slots = slots + 2
      n = put_object(out, n, value)
      slots = slots - 2
    end
    depth = depth - 1
    return n
  elseif kind == 'boolean' then
    out[n + 1] = value and 'true' or 'false'
  elseif value == nil or value == null then
    out[n + 1] = 'null'
  else
    fail('Cannot serialise ' .. kind .. ': type not supported')
  end
  return n + 1
end

-- Decoding

local UNESCAPED = {
  ['"'] = '"', ['\\'] = '\\', ['/'] = '/', b = '\b', f = '\f', n = '\n', r = '\r', t = '\t',
}

-- Set to false when a lookup in UNESCAPED misses, meaning that the string has a \u or invalid escape.
local all_simple
setmetatable(UNESCAPED, {__index = function() all_simple = false end})

local TOKENS = {
  ['{'] = 'T_OBJ_BEGIN', ['}'] = 'T_OBJ_END', ['['] = 'T_ARR_BEGIN', [']'] = 'T_ARR_END',
  [':'] = 'T_COLON', [','] = 'T_COMMA', ['"'] = 'T_STRING', [''] = 'T_END',
}

local function unexpected(expected, found, pos)
  fail('Expected ' .. expected .. ' but found ' .. found .. ' at character ' .. pos)
end

local function utf8(code)
  if code < 0x80 then return char(code) end
  local last = 0x80 + code % 0x40
  code = floor(code / 0x40)
  if code < 0x20 then return char(0xc0 + code, last) end
  local third = 0x80 + code % 0x40
  code = floor(code / 0x40)
  if code < 0x10 then return char(0xe0 + code, third, last) end
  return char(0xf0 + floor(code / 0x40), 0x80 + code % 0x40, third, last)
end

-- Decodes a \uXXXX escape or a surrogate pair. Returns the UTF-8 character and the position after it.
local function unicode_escape(text, pos)
  local digits = match(text, '^\\u(%x%x%x%x)', pos)
  local code = digits and tonumber(digits, 16)
  if code and code >= 0xd800 and code < 0xe000 then
    digits = code < 0xdc00 and match(text, '^\\u([dD][c-fC-F]%x%x)', pos + 6)
    if not digits then return nil end
    return utf8(0x10000 + (code - 0xd800) * 0x400 + tonumber(digits, 16) - 0xdc00), pos + 12
  end
  return code and utf8(code), pos + 6
end

-- The slow path of read_string(), which handles \u escapes and reports errors. Returns the string and the
-- position after its closing quote.
local function stepwise_string(text, pos, expected)
  local parts, n = {}, 0
  while true do
    local special = find(text, '["\\]', pos)
    if not special then unexpected(expected, 'unexpected end of string', #text + 1) end
    parts[n + 1] = sub(text, pos, special - 1)
    if byte(text, special) == 34 then return concat(parts), special + 1 end
    local letter = sub(text, special + 1, special + 1)
    local character = UNESCAPED[letter]
    pos = special + 2
    if letter == 'u' then
      character, pos = unicode_escape(text, special)
      if not character then unexpected(expected, 'invalid unicode escape code', special) end
    elseif not character then
      unexpected(expected, 'invalid escape code', special)
    end
    n = n + 2
    parts[n] = character
  end
end

-- The cached position of the next backslash in the text being decoded.
local backslash

-- Reads a string that starts at `pos`, after its opening quote. Returns it and the position after it.
local function read_string(text, pos, expected)
  local quote = find(text, '"', pos, true)
  if backslash < pos then backslash = find(text, '\\', pos, true) or huge end
  if quote and quote < backslash then return sub(text, pos, quote - 1), quote + 1 end
  while quote do
    local before = quote - 1
    while before >= pos and byte(text, before) == 92 do before = before - 1 end
    if (quote - before) % 2 == 1 then break end
    quote = find(text, '"', quote + 1, true)
  end
  if quote then
    all_simple = true
    local value = gsub(sub(text, pos, quote - 1), '\\(.)', UNESCAPED)
    if all_simple then return value, quote + 1 end
  end
  return stepwise_string(text, pos, expected)
end

-- Reads a number in any form that C's strtod accepts. Returns it and the position after it.
local function read_number(text, pos, expected)
  local lead = match(text, '^[-+%d]', pos) or match(text, '^[iI][nN][fF]', pos)
    or match(text, '^[nN][aA][nN]', pos)
  local lenient = settings.decode_invalid_numbers
  if not lead or not lenient and not find(lead, '[-%d]') then unexpected(expected, 'invalid token', pos) end
  local after = match(text, '^[-+]?%d+%.?%d*()', pos) or match(text, '^[-+]?%.%d+()', pos)
  if after then
    local hex = match(text, '^[-+]?0[xX]%x+%.?%x*()', pos) or match(text, '^[-+]?0[xX]%.%x+()', pos)
    if hex then
      after = match(text, '^[pP][-+]?%d+()', hex) or hex
    else
      after = match(text, '^[eE][-+]?%d+()', after) or after
    end
  else
    local name = lower(sub(text, pos, pos + 8))
    after = match(name, '^[-+]?infinity()') or match(name, '^[-+]?inf()') or match(name, '^[-+]?nan()')
    if after then
      after = pos + after - 1
      if find(name, 'nan', 1, true) then after = match(text, '^%([%w_]*%)()', after) or after end
    end
  end
  if not after or not lenient and (match(text, '^%-?0[%dxX]', pos) or match(text, '^%-[iInN]', pos)) then
    unexpected(expected, 'invalid number', pos)
  end
  return tonumber(sub(text, pos, after - 1)), after
end

-- Raises a syntax error about the next token at or after `pos`.
local function refuse(text, pos, expected)
  pos = find(text, '[^ \t\r\n]', pos) or #text + 1
  local found = TOKENS[sub(text, pos, pos)]
  if found == 'T_STRING' then
    read_string(text, pos + 1, expected)
  elseif match(text, '^true', pos) or match(text, '^false', pos) then
    found = 'T_BOOLEAN'
  elseif match(text, '^null', pos) then
    found = 'T_NULL'
  elseif not found then
    read_number(text, pos, expected)
    found = 'T_NUMBER'
  end
  unexpected(expected, found, pos)
end

local read

local function deeper(pos)
  depth = depth + 1
  if depth > settings.decode_max_depth or slots + 2 > SLOTS_MAX then
    fail('Found too many nested data structures (' .. depth .. ') at character ' .. pos)
  end
end

-- Skips whitespace. Returns the new position, the byte there and the following byte.
local function skip(text, pos)
  pos = find(text, '[^ \t\r\n]', pos) or #text + 1
  return pos, byte(text, pos, pos + 1)
end

-- Reads an object that starts at `pos`, after its opening brace. Returns it and the position after it.
local function read_object(text, pos)
  deeper(pos - 1)
  slots = slots + 2
  local result = {}
  local code = byte(text, pos)
  if code ~= 34 then pos, code = skip(text, pos) end
  while code ~= 125 do
    if code ~= 34 then
      pos, code = skip(text, pos)
      if code ~= 34 then refuse(text, pos, 'object key string') end
    end
    pos = pos + 1
    local key
    local quote = find(text, '"', pos, true)
    if quote and backslash >= pos and quote < backslash then
      key, pos = sub(text, pos, quote - 1), quote + 1
    else
      key, pos = read_string(text, pos, 'object key string')
    end
    local colon
    colon, code = byte(text, pos, pos + 1)
    if colon ~= 58 then
      pos, colon, code = skip(text, pos)
      if colon ~= 58 then refuse(text, pos, 'colon') end
    end
    result[key], pos = read(text, pos + 1, code)
    local separator
    separator, code = byte(text, pos, pos + 1)
    if separator ~= 44 then
      if separator ~= 125 then pos, separator, code = skip(text, pos) end
      if separator == 125 then break end
      if separator ~= 44 then refuse(text, pos, 'comma or object end') end
    end
    pos = pos + 1
    if code == 125 then refuse(text, pos, 'object key string') end
  end
  depth, slots = depth - 1, slots - 2
  return result, pos + 1
end

-- Reads an array that starts at `pos`, after its opening bracket. Returns it and the position after it.
local function read_array(text, pos)
  deeper(pos - 1)
  slots = slots + 1
  local result, n = {}, 0
  if settings.decode_array_with_array_mt then setmetatable(result, ARRAY) end
  local code
  pos, code = skip(text, pos)
  while code ~= 93 do
    n = n + 1
    result[n], pos = read(text, pos, code)
    local separator
    separator, code = byte(text, pos, pos + 1)
    if separator ~= 44 then
      if separator ~= 93 then pos, separator, code = skip(text, pos) end
      if separator == 93 then break end
      if separator ~= 44 then refuse(text, pos, 'comma or array end') end
    end
    pos = pos + 1
    if code == 93 then refuse(text, pos, 'value') end
  end
  depth, slots = depth - 1, slots - 1
  return result, pos + 1
end

-- Reads the value at `pos`, whose first byte is `code`. Returns it and the position after it.
function read(text, pos, code)
  if code == 34 then
    pos = pos + 1
    local quote = find(text, '"', pos, true)
    if quote and backslash >= pos and quote < backslash then return sub(text, pos, quote - 1), quote + 1 end
    return read_string(text, pos, 'value')
  elseif code == 123 then
    return read_object(text, pos + 1)
  elseif code == 91 then
    return read_array(text, pos + 1)
  elseif code == 116 and sub(text, pos, pos + 3) == 'true' then
    return true, pos + 4
  elseif code == 102 and sub(text, pos, pos + 4) == 'false' then
    return false, pos + 5
  elseif code == 110 and sub(text, pos, pos + 3) == 'null' then
    return null, pos + 4
  elseif code == 32 or code == 10 or code == 13 or code == 9 then
    pos, code = skip(text, pos)
    return read(text, pos, code)
  end
  local digits, more = match(text, '^(%-?%d+%.?%d*)([eExX]?)', pos)
  if more == '' and settings.decode_invalid_numbers then return digits * 1, pos + #digits end
  if not code or TOKENS[char(code)] then refuse(text, pos, 'value') end
  return read_number(text, pos, 'value')
end

-- The library's functions

local function integer_option(own, name, arg_number, value, least, most)
  if value ~= nil then
    local read_value = (type(value) == 'number' or type(value) == 'string') and tonumber(value)
    if not read_value then fail('number expected, got ' .. type(value), arg_number) end
    local whole = read_value < 0 and -floor(-read_value) or floor(read_value)
    if whole ~= whole or whole < -2 ^ 63 or whole >= 2 ^ 63 then whole = 0 end
    whole = whole % 2 ^ 32
    if whole > INT_MAX then whole = whole - 2 ^ 32 end
    if whole < least or whole > most then
      fail(format('expected integer between %d and %d', least, most), 1)
    end
    own[name] = whole
  end
  return own[name]
end

local function switch_option(own, name, value, other)
  if type(value) == 'boolean' then
    own[name] = value
  elseif value ~= nil then
    if type(value) == 'number' then value = tostring(value) end
    if type(value) ~= 'string' then fail('string expected, got ' .. type(value), 1) end
    if value ~= 'on' and value ~= 'off' and value ~= other then fail("invalid option '" .. value .. "'", 1) end
    if value == other then own[name] = other else own[name] = value == 'on' end
  end
  return own[name]
end

local function check_count(argc, most)
  if argc > most then fail('found too many arguments', most + 1) end
end

-- The output buffer of the last encode(). Reusing it saves growing a new table.
local pieces = {}

-- Creates an instance of the library with its own settings.
local function new()
  local own = {
    decode_array_with_array_mt = false,
    decode_invalid_numbers = true,
    decode_max_depth = 1000,
    encode_invalid_numbers = false,
    encode_keep_buffer = true,
    encode_max_depth = 1000,
    encode_number_precision = PRECISION_MAX,
    sparse_convert = false,
    sparse_ratio = 2,
    sparse_safe = 10,
  }
  local cjson = {} -- filled in the same order as in Redis, for scripts that iterate over it

  function cjson.encode(...)
    if select('#', ...) ~= 1 then fail('expected 1 argument', 1) end
    settings, depth, slots = own, 0, 1
    local out = pieces
    if not own.encode_keep_buffer then out = {} end
    local n = put(out, 0, (...))
    return concat(out, '', 1, n)
  end

  function cjson.decode(...)
    if select('#', ...) ~= 1 then fail('expected 1 argument', 1) end
    local text = ...
    if type(text) == 'number' then text = tostring(text) end
    if type(text) ~= 'string' then fail('string expected, got ' .. type(text), 1) end
    local zero = find(text, '\0', 1, true)
    if zero then
      if zero < 3 and #text > 1 then fail('JSON parser does not support UTF-16 or UTF-32') end
      text = sub(text, 1, zero - 1) -- Redis treats NUL as the end of the input
    end
    settings, depth, slots, backslash = own, 0, 1, 0
    local value, after = read(text, 1, byte(text))
    if after <= #text and find(text, '[^ \t\r\n]', after) then refuse(text, after, 'the end') end
    return value
  end

  function cjson.encode_sparse_array(...)
    check_count(select('#', ...), 3)
    local convert, ratio, safe = ...
    convert = switch_option(own, 'sparse_convert', convert)
    ratio = integer_option(own, 'sparse_ratio', 2, ratio, 0, INT_MAX)
    safe = integer_option(own, 'sparse_safe', 3, safe, 0, INT_MAX)
    return convert, ratio, safe
  end

  function cjson.encode_max_depth(...)
    check_count(select('#', ...), 1)
    local depth = integer_option(own, 'encode_max_depth', 1, (...), 1, INT_MAX)
    return depth
  end

  function cjson.decode_max_depth(...)
    check_count(select('#', ...), 1)
    local depth = integer_option(own, 'decode_max_depth', 1, (...), 1, INT_MAX)
    return depth
  end

  function cjson.decode_array_with_array_mt(...)
    check_count(select('#', ...), 1)
    local marks = switch_option(own, 'decode_array_with_array_mt', (...))
    return marks
  end

  function cjson.encode_number_precision(...)
    check_count(select('#', ...), 1)
    local precision = integer_option(own, 'encode_number_precision', 1, (...), 1, PRECISION_MAX)
    return precision
  end

  function cjson.encode_keep_buffer(...)
    check_count(select('#', ...), 1)
    local keep = switch_option(own, 'encode_keep_buffer', (...))
    return keep
  end

  function cjson.encode_invalid_numbers(...)
    check_count(select('#', ...), 1)
    local allowed = switch_option(own, 'encode_invalid_numbers', (...), 'null')
    return allowed
  end

  function cjson.decode_invalid_numbers(...)
    check_count(select('#', ...), 1)
    local allowed = switch_option(own, 'decode_invalid_numbers', (...))
    return allowed
  end

  cjson.new = new
  cjson.null = null
  cjson._NAME = 'cjson'
  cjson._VERSION = '2.1.0'
  native.accelerate(cjson, 'cjson', own, null, ARRAY)
  return cjson
end

return new()
