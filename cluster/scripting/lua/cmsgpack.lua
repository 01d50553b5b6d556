-- The `cmsgpack` library available to Redis scripts: MessagePack encoding and decoding.

local byte, char, concat, error, floor = string.byte, string.char, table.concat, error, math.floor
local format, frexp, getinfo, huge, ldexp = string.format, math.frexp, debug.getinfo, math.huge, math.ldexp
local next, select = next, select
local sub, tonumber, tostring, type, unpack = string.sub, tonumber, tostring, type, unpack

local fail = (...)(getinfo(1, 'S').source)
local native = select(2, ...) -- fast paths in C; see native.py
local WORD = 2 ^ 32
local DEPTH_MAX = 16

-- The limit on a C function's Lua stack slots, and Redis's errors for exceeding it.
local SLOTS_MAX = 8000
local TOO_MANY = 'stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)'
local TOO_DEEP = 'stack overflow (in function mp_decode_to_lua_array)'

-- Precomputed encodings of small integers, and headers of short strings.
local SMALL, SHORT = {}, {}
for value = -32, 127 do SMALL[value] = char(value % 256) end
for length = 0, 31 do SHORT[length] = char(160 + length) end

local function two_bytes(code, value)
  local low = value % 256
  return char(code, (value - low) / 256, low)
end

local function four_bytes(code, value)
  local d = value % 256
  value = (value - d) / 256
  local c = value % 256
  value = (value - c) / 256
  local b = value % 256
  return char(code, (value - b) / 256, b, c, d)
end

local function eight_bytes(code, high, low)
  return four_bytes(code, high) .. sub(four_bytes(0, low), 2)
end

-- Encodes a non-integer as a 32-bit float if that is lossless, and otherwise as a 64-bit float.
local function packed_float(value)
  if value ~= value then
    return (sub(tostring(value), 1, 1) == '-' and '\203\255' or '\203\127') .. '\248\0\0\0\0\0\0'
  end
  if value == huge then return '\202\127\128\0\0' elseif value == -huge then return '\202\255\128\0\0' end
  local sign = value < 0 and 1 or 0
  local mantissa, exponent = frexp(value < 0 and -value or value)
  if exponent <= 128 then
    local field = exponent + 126
    local fraction = field > 0 and mantissa * 2 ^ 24 - 2 ^ 23 or ldexp(mantissa, 23 + field)
    if fraction % 1 == 0 then
      return four_bytes(202, sign * 2 ^ 31 + (field > 0 and field or 0) * 2 ^ 23 + fraction)
    end
  end
  local field = exponent + 1022
  local fraction = field > 0 and mantissa * 2 ^ 53 - 2 ^ 52 or ldexp(mantissa, 52 + field)
  local low = fraction % WORD
  return eight_bytes(203, sign * 2 ^ 31 + (field > 0 and field or 0) * 2 ^ 20 + (fraction - low) / WORD, low)
end

local function packed_number(value)
  if value % 1 ~= 0 or value < -2 ^ 63 or value >= 2 ^ 63 then return packed_float(value) end
  if value >= 0 then
    if value < 256 then return char(204, value) end
    if value < 65536 then return two_bytes(205, value) end
    if value < WORD then return four_bytes(206, value) end
  else
    if value >= -128 then return char(208, 256 + value) end
    if value >= -32768 then return two_bytes(209, 65536 + value) end
    if value >= -2 ^ 31 then return four_bytes(210, WORD + value) end
  end
  local low = value % WORD
  return eight_bytes(value < 0 and 211 or 207, (value - low) / WORD % WORD, low)
end

local function head(count, small, two, four)
  if count < 16 then return char(small + count) end
  if count < 65536 then return two_bytes(two, count) end
  return four_bytes(four, count)
end

local pack_value

local function pack_table(out, n, value, depth)
  local count, length = 0, 0
  for key in next, value do
    count = count + 1
    if key ~= count and length < huge then
      if type(key) ~= 'number' or key < 1 or key % 1 ~= 0 then
        length = huge
      elseif key > length then
        length = key
      end
    end
  end
  if length < count then length = count end
  n = n + 1
  if length == count then
    out[n] = head(count, 144, 220, 221)
    for index = 1, count do n = pack_value(out, n, value[index], depth) end
    return n
  end
  out[n] = head(count, 128, 222, 223)
  for key, item in next, value do
    local short = type(key) == 'string' and SHORT[#key]
    if short then
      out[n + 1], out[n + 2] = short, key
      n = n + 2
    else
      n = pack_value(out, n, key, depth)
    end
    n = pack_value(out, n, item, depth)
  end
  return n
end

-- Appends a value's encoding to the `n` pieces in `out`, and returns the new number of pieces.
function pack_value(out, n, value, depth)
  local kind = type(value)
  if kind == 'string' then
    local length = #value
    out[n + 1] = SHORT[length] or length < 256 and char(217, length)
      or length < 65536 and two_bytes(218, length) or four_bytes(219, length)
    out[n + 2] = value
    return n + 2
  elseif kind == 'number' then
    out[n + 1] = SMALL[value] or packed_number(value)
  elseif kind == 'boolean' then
    out[n + 1] = value and '\195' or '\194'
  elseif kind == 'table' and depth < DEPTH_MAX then
    return pack_table(out, n, value, depth + 1)
  else
    out[n + 1] = '\192'
  end
  return n + 1
end

-- Reads a big-endian unsigned integer of `size` bytes at `pos`.
local function unsigned(data, pos, size)
  local a, b, c, d = byte(data, pos, pos + size - 1)
  if size == 1 and a then return a end
  if size == 2 and b then return a * 256 + b end
  if size == 4 and d then return ((a * 256 + b) * 256 + c) * 256 + d end
  fail('Missing bytes in input.')
end

local function signed(data, pos, size)
  local value, half = unsigned(data, pos, size), 2 ^ (8 * size - 1)
  return value < half and value or value - 2 * half
end

local function float(data, pos)
  local bits = unsigned(data, pos, 4)
  local sign = bits < 2 ^ 31 and 1 or -1
  local field, fraction = floor(bits / 2 ^ 23) % 256, bits % 2 ^ 23
  if field == 255 then
    return fraction == 0 and sign * huge or tonumber(sign < 0 and '-nan' or 'nan')
  end
  return sign * (field == 0 and ldexp(fraction, -149) or ldexp(fraction + 2 ^ 23, field - 150))
end

local function double(data, pos)
  if #data < pos + 7 then fail('Missing bytes in input.') end
  local high, low = unsigned(data, pos, 4), unsigned(data, pos + 4, 4)
  local sign = high < 2 ^ 31 and 1 or -1
  local field, fraction = floor(high / 2 ^ 20) % 2048, high % 2 ^ 20 * WORD + low
  if field == 2047 then
    return fraction == 0 and sign * huge or tonumber(sign < 0 and '-nan' or 'nan')
  end
  return sign * (field == 0 and ldexp(fraction, -1074) or ldexp(fraction + 2 ^ 52, field - 1075))
end

-- Reads a 64-bit integer. As in Redis, unsigned ones are read as signed.
local function long(data, pos)
  if #data < pos + 7 then fail('Missing bytes in input.') end
  return signed(data, pos, 4) * WORD + unsigned(data, pos + 4, 4)
end

local unpack_value

local function text(data, pos, length)
  local last = pos + length - 1
  if last > #data then fail('Missing bytes in input.') end
  return sub(data, pos, last), last + 1
end

local function array(data, pos, count, slots)
  if slots + 2 > SLOTS_MAX then fail(TOO_DEEP) end
  local result = {}
  for index = 1, count do result[index], pos = unpack_value(data, pos, slots + 2) end
  return result, pos
end

local function map(data, pos, count, slots)
  local result = {}
  for _ = 1, count do
    local key, value
    key, pos = unpack_value(data, pos, slots + 1)
    value, pos = unpack_value(data, pos, slots + 2)
    if key == nil then error('table index is nil', 0) elseif key ~= key then error('table index is NaN', 0) end
    result[key] = value
  end
  return result, pos
end

-- Decoders by type byte. Each returns the value that starts at `pos` and the position after it.
local READERS = {
  [192] = function(_, pos) return nil, pos end,
  [194] = function(_, pos) return false, pos end,
  [195] = function(_, pos) return true, pos end,
  [202] = function(data, pos) return float(data, pos), pos + 4 end,
  [203] = function(data, pos) return double(data, pos), pos + 8 end,
  [204] = function(data, pos) return unsigned(data, pos, 1), pos + 1 end,
  [205] = function(data, pos) return unsigned(data, pos, 2), pos + 2 end,
  [206] = function(data, pos) return unsigned(data, pos, 4), pos + 4 end,
  [207] = function(data, pos) return long(data, pos), pos + 8 end,
  [208] = function(data, pos) return signed(data, pos, 1), pos + 1 end,
  [209] = function(data, pos) return signed(data, pos, 2), pos + 2 end,
  [210] = function(data, pos) return signed(data, pos, 4), pos + 4 end,
  [211] = function(data, pos) return long(data, pos), pos + 8 end,
  [217] = function(data, pos) return text(data, pos + 1, unsigned(data, pos, 1)) end,
  [218] = function(data, pos) return text(data, pos + 2, unsigned(data, pos, 2)) end,
  [219] = function(data, pos) return text(data, pos + 4, unsigned(data, pos, 4)) end,
  [220] = function(data, pos, slots) return array(data, pos + 2, unsigned(data, pos, 2), slots) end,
  [221] = function(data, pos, slots) return array(data, pos + 4, unsigned(data, pos, 4), slots) end,
  [222] = function(data, pos, slots) return map(data, pos + 2, unsigned(data, pos, 2), slots) end,
  [223] = function(data, pos, slots) return map(data, pos + 4, unsigned(data, pos, 4), slots) end,
}

-- Decodes the value at `pos`. Returns it and the position after it. `slots` is the number of stack slots that
-- Redis would be using by now.
function unpack_value(data, pos, slots)
  if slots >= SLOTS_MAX then fail(TOO_MANY) end
  local kind = byte(data, pos)
  if not kind then fail('Missing bytes in input.') end
  pos = pos + 1
  if kind < 128 then return kind, pos end
  if kind < 144 then return map(data, pos, kind - 128, slots) end
  if kind < 160 then return array(data, pos, kind - 144, slots) end
  if kind < 192 then
    local after = pos + kind - 160
    if after > #data + 1 then fail('Missing bytes in input.') end
    return sub(data, pos, after - 1), after
  end
  if kind >= 224 then return kind - 256, pos end
  local reader = READERS[kind]
  if not reader then fail('Bad data format in input.') end
  return reader(data, pos, slots)
end

local function text_argument(argc, value)
  if type(value) == 'number' then value = tostring(value) end
  if type(value) ~= 'string' then
    fail('string expected, got ' .. (argc == 0 and 'no value' or type(value)), 1)
  end
  return value
end

-- Converts an argument as a C cast to int64 does.
local function integer_argument(number, argc, value)
  local read = (type(value) == 'number' or type(value) == 'string') and tonumber(value)
  if not read then
    fail('number expected, got ' .. (argc < number and 'no value' or type(value)), number)
  end
  if read ~= read or read < -2 ^ 63 or read >= 2 ^ 63 then return -2 ^ 63 end
  return read < 0 and -floor(-read) or floor(read)
end

-- Returns the low 32 bits as a signed integer, which is what C's %d prints.
local function low_bits(value)
  value = value % WORD
  return value < 2 ^ 31 and value or value - WORD
end

-- Decodes up to `limit` values from `offset`. Returns the next offset (-1 at the end), then the values.
local function unpack_some(data, limit, offset)
  if limit < 0 or offset < 0 then
    fail(format('Invalid request to unpack with offset of %d and limit of %d.', low_bits(offset), #data))
  end
  if offset > #data then
    fail(format('Start offset %d greater than input length %d.', low_bits(offset), #data))
  end
  local results, count, pos = {}, 0, offset + 1
  while count < limit and pos <= #data do
    count = count + 1
    results[count], pos = unpack_value(data, pos, count)
  end
  if count + 1 >= SLOTS_MAX then fail(TOO_MANY) end
  return pos <= #data and pos - 1 or -1, unpack(results, 1, count)
end

-- Decodes and returns all values in the data.
local function unpack_all(data, argc)
  local results, count, pos = {}, 0, 1
  while pos <= #data do
    results[count + 1], pos = unpack_value(data, pos, argc + count)
    count = count + 1
  end
  return unpack(results, 1, count)
end

local cmsgpack = {} -- filled in the same order as in Redis, for scripts that iterate over it

function cmsgpack.pack(...)
  local argc = select('#', ...)
  if argc == 0 then fail('MessagePack pack needs input.', 0) end
  if argc > SLOTS_MAX / 2 then fail('Too many arguments for MessagePack pack.', 0) end
  local out, n = {}, 0
  if argc == 1 then
    n = pack_value(out, n, (...), 0)
  else
    local values = {...}
    for number = 1, argc do n = pack_value(out, n, values[number], 0) end
  end
  return concat(out, '', 1, n)
end

function cmsgpack.unpack(...)
  local argc = select('#', ...)
  local data = text_argument(argc, (...))
  return unpack_all(data, argc)
end

function cmsgpack.unpack_one(...)
  local argc = select('#', ...)
  local data, offset = ...
  data = text_argument(argc, data)
  offset = offset == nil and 0 or integer_argument(2, argc, offset)
  return unpack_some(data, 1, offset)
end

function cmsgpack.unpack_limit(...)
  local argc = select('#', ...)
  local data, limit, offset = ...
  data = text_argument(argc, data)
  limit = integer_argument(2, argc, limit)
  offset = offset == nil and 0 or integer_argument(3, argc, offset)
  if limit == 0 and offset == 0 then return unpack_all(data, 1) end
  return unpack_some(data, limit, offset)
end

cmsgpack._NAME = 'cmsgpack'
cmsgpack._VERSION = 'lua-cmsgpack 0.4.0'
cmsgpack._COPYRIGHT = 'Copyright (C) 2012, Salvatore Sanfilippo'
cmsgpack._DESCRIPTION = 'MessagePack C implementation for Lua'

native.accelerate(cmsgpack, 'cmsgpack')

return cmsgpack
