-- The `struct` library available to Redis scripts: packs numbers and strings into C-style binary layouts.

local byte, char, concat, find, floor = string.byte, string.char, table.concat, string.find, math.floor
local format, frexp, getinfo, huge, ldexp = string.format, math.frexp, debug.getinfo, math.huge, math.ldexp
local match, min, rep, reverse, select, sub = string.match, math.min, string.rep, string.reverse, select, string.sub
local tonumber, tostring, type, unpack = tonumber, tostring, type, unpack

local fail = (...)(getinfo(1, 'S').source)
local native = select(2, ...) -- fast paths in C; see native.py
local WORD = 2 ^ 32
local INT_MAX = 2 ^ 31 - 1
local INTEGER_SIZE_MAX = 32
local ALIGNMENT = 8

-- The limit on a C function's Lua stack slots.
local SLOTS_MAX = 8000

-- The size in bytes of each fixed-size format option. The lowercase integer options are signed.
local SIZES = {b = 1, B = 1, h = 2, H = 2, l = 8, L = 8, T = 8, f = 4, d = 8, x = 1}

local function text_argument(number, argc, value)
  if type(value) == 'number' then value = tostring(value) end
  if type(value) ~= 'string' then
    fail('string expected, got ' .. (argc < number and 'no value' or type(value)), number)
  end
  return value
end

local function number_argument(number, value)
  local read = (type(value) == 'number' or type(value) == 'string') and tonumber(value)
  if not read then fail('number expected, got ' .. type(value), number) end
  return read
end

-- Converts a number as a C cast to uint64 does. Returns the high and low 32 bits.
local function halves(value)
  if value >= 0 and value < WORD then return 0, value - value % 1 end
  if value ~= value then return 2 ^ 31, 0 end
  if value < 0 then
    value = -floor(-value)
    if value < -2 ^ 63 then value = -2 ^ 63 end
  elseif value >= 2 ^ 64 then
    return 0, 0
  end
  local high = floor(value / WORD)
  return high % WORD, floor(value - high * WORD)
end

-- Returns `size` little-endian bytes of a number given as its high and low 32 bits.
local function little(high, low, size)
  local a = low % 256
  low = (low - a) / 256
  local b = low % 256
  low = (low - b) / 256
  local c = low % 256
  local d = (low - c) / 256
  if size == 4 then return char(a, b, c, d) end
  low = high
  local e = low % 256
  low = (low - e) / 256
  local f = low % 256
  low = (low - f) / 256
  local g = low % 256
  local bytes = char(a, b, c, d, e, f, g, (low - g) / 256)
  return size <= 8 and sub(bytes, 1, size) or bytes .. rep('\0', size - 8)
end

-- Decodes little-endian bytes to the high and low 32 bits. Bytes after the eighth are ignored.
local function read_halves(bytes)
  local a, b, c, d, e, f, g, h = byte(bytes, 1, 8)
  local low = (a or 0) + (b or 0) * 256 + (c or 0) * 65536 + (d or 0) * 16777216
  return e and e + (f or 0) * 256 + (g or 0) * 65536 + (h or 0) * 16777216 or 0, low
end

-- Returns the IEEE 754 sign, exponent and fraction of a number, for the given field widths.
local function float_fields(value, exponent_bits, fraction_bits)
  local exponent_max = 2 ^ exponent_bits - 1
  if value ~= value then
    return sub(tostring(value), 1, 1) == '-' and 1 or 0, exponent_max, 2 ^ (fraction_bits - 1)
  end
  local sign = (value < 0 or value == 0 and 1 / value < 0) and 1 or 0
  if sign == 1 then value = -value end
  if value == 0 then return sign, 0, 0 end
  if value == huge then return sign, exponent_max, 0 end
  local mantissa, exponent = frexp(value)
  exponent = exponent + 2 ^ (exponent_bits - 1) - 2
  local fraction
  if exponent < 1 then
    fraction, exponent = ldexp(mantissa, fraction_bits + exponent), 0
  else
    fraction = (2 * mantissa - 1) * 2 ^ fraction_bits
  end
  fraction = fraction + 2 ^ 52 - 2 ^ 52 -- rounds half to even, as the hardware does
  if fraction == 2 ^ fraction_bits then fraction, exponent = 0, exponent + 1 end
  if exponent >= exponent_max then return sign, exponent_max, 0 end
  return sign, exponent, fraction
end

local function float_bytes(value)
  local sign, exponent, fraction = float_fields(value, 8, 23)
  return little(0, sign * 2 ^ 31 + exponent * 2 ^ 23 + fraction, 4)
end

local function double_bytes(value)
  local sign, exponent, fraction = float_fields(value, 11, 52)
  local low = fraction % WORD
  return little(sign * 2 ^ 31 + exponent * 2 ^ 20 + (fraction - low) / WORD, low, 8)
end

-- The inverse of float_fields. `first` is the top 32 bits, which end with `low_bits` bits of the fraction,
-- and `rest` is the remainder of the fraction.
local function float_value(first, low_bits, rest, exponent_bits, fraction_bits)
  local negative = first >= 2 ^ 31
  local exponent_max = 2 ^ exponent_bits - 1
  local exponent = floor(first / 2 ^ low_bits) % (exponent_max + 1)
  local fraction = first % 2 ^ low_bits * 2 ^ (fraction_bits - low_bits) + rest
  local lowest = 2 - 2 ^ (exponent_bits - 1) - fraction_bits
  local value
  if exponent == exponent_max then
    if fraction ~= 0 then return tonumber(negative and '-nan' or 'nan') end
    value = huge
  elseif exponent == 0 then
    value = ldexp(fraction, lowest)
  else
    value = ldexp(fraction + 2 ^ fraction_bits, exponent - 1 + lowest)
  end
  return negative and -value or value
end

-- Reads a number at `pos` in the format, or uses `absent` if there is none. Returns it and the next position.
local function digits(layout, pos, absent)
  local text, after = match(layout, '^(%d+)()', pos)
  if not text then return absent, pos end
  local value = tonumber(text)
  if value > INT_MAX then fail('integral size overflow') end
  return value, after
end

-- Returns the bitwise AND of an integer and a small integer.
local function common_bits(value, small)
  local common, weight = 0, 1
  while weight <= small do
    if value % (2 * weight) >= weight and small % (2 * weight) >= weight then common = common + weight end
    weight = 2 * weight
  end
  return common
end

-- Returns the size of a format option and the position after it.
local function option_size(layout, letter, pos)
  if letter == 'i' or letter == 'I' then
    local size, after = digits(layout, pos, 4)
    if size > INTEGER_SIZE_MAX then
      fail(format('integral size %d is larger than limit of %d', size, INTEGER_SIZE_MAX))
    end
    return size, after
  elseif letter == 'c' then
    return digits(layout, pos, 1)
  end
  return SIZES[letter] or 0, pos
end

-- Returns the padding that an option needs after `total` bytes.
local function padding(total, letter, size, alignment)
  local unit = min(size, alignment)
  if unit <= 1 or letter == 'c' then return 0 end
  return common_bits(unit - common_bits(total, unit - 1), unit - 1)
end

-- Applies a format option that produces no value. Returns the new byte order, alignment and position.
local function control(layout, letter, pos, big, alignment)
  if letter == '>' then
    big = true
  elseif letter == '<' then
    big = false
  elseif letter == '!' then
    alignment, pos = digits(layout, pos, ALIGNMENT)
    if alignment == 0 or frexp(alignment) ~= 0.5 then
      fail(format('alignment %d is not a power of 2', alignment))
    end
  elseif letter ~= ' ' then
    fail("invalid format option '" .. letter .. "'", 1)
  end
  return big, alignment, pos
end

-- Decodes a little-endian integer. Beyond eight bytes only the lowest eight count, and the position of the
-- sign bit wraps around as a hardware shift does.
local function integer(bytes, size, is_signed)
  local high, low = read_halves(bytes)
  if is_signed and size > 0 then
    local sign = 2 ^ (8 * ((size - 1) % 8) + 7)
    if sign >= WORD then
      sign = sign / WORD
      if high >= sign then high = high % sign - sign end
    elseif high > 0 or low >= sign then
      return low % sign - sign
    end
  end
  return high * WORD + low
end

local struct = {}

function struct.pack(...)
  local argc = select('#', ...)
  local layout = match(text_argument(1, argc, (...)), '^%Z*')
  local values = {...}
  local out, count, total, pos, number = {}, 0, 0, 1, 1
  local big, alignment = false, 1
  while pos <= #layout do
    local letter, size = sub(layout, pos, pos), nil
    size, pos = option_size(layout, letter, pos + 1)
    local gap = alignment > 1 and padding(total, letter, size, alignment) or 0
    local bytes
    if letter == 'x' then
      bytes = '\0'
    elseif letter == 's' or letter == 'c' then
      number = number + 1
      bytes = text_argument(number, number, values[number])
      if #bytes < size then fail('string too short', number + 1) end
      if letter == 's' then bytes = bytes .. '\0' elseif size > 0 then bytes = sub(bytes, 1, size) end
    elseif SIZES[letter] or letter == 'i' or letter == 'I' then
      number = number + 1
      local value = number_argument(number, values[number])
      if letter == 'f' then
        bytes = float_bytes(value)
      elseif letter == 'd' then
        bytes = double_bytes(value)
      else
        local high, low = halves(value)
        bytes = little(high, low, size)
      end
      if big then bytes = reverse(bytes) end
    else
      bytes = ''
      big, alignment, pos = control(layout, letter, pos, big, alignment)
    end
    count = count + 1
    out[count] = gap > 0 and rep('\0', gap) .. bytes or bytes
    total = total + gap + #bytes
  end
  return concat(out, '', 1, count)
end

function struct.unpack(...)
  local argc = select('#', ...)
  local layout, data, first = ...
  layout = match(text_argument(1, argc, layout), '^%Z*')
  data = text_argument(2, argc, data)
  first = first == nil and 1 or number_argument(3, first)
  if first ~= first or first < -2 ^ 63 or first >= 2 ^ 63 then first = -2 ^ 63 end
  first = first < 0 and -floor(-first) or floor(first)
  if first == 0 then fail('offset must be 1 or greater', 3) end
  local position, pos, count, results = first - 1, 1, 0, {}
  local big, alignment = false, 1
  while pos <= #layout do
    local letter, size = sub(layout, pos, pos), nil
    size, pos = option_size(layout, letter, pos + 1)
    if alignment > 1 then position = position + padding(position, letter, size, alignment) end
    if position < 0 or position + size > #data then fail('data string too short', 2) end
    if argc + count + 2 > SLOTS_MAX then fail('stack overflow (too many results)') end
    local value
    if letter == 's' then
      local ending = find(data, '\0', position + 1, true)
      if not ending then fail('unfinished string in data') end
      value, size = sub(data, position + 1, ending - 1), ending - position
    elseif letter == 'c' then
      if size == 0 then
        local previous = count > 0 and tonumber(results[count])
        if not previous then fail("format 'c0' needs a previous size") end
        local high, low = halves(previous)
        size = high * WORD + low
        if position + size > #data then fail('data string too short', 2) end
        count = count - 1
      end
      value = sub(data, position + 1, position + size)
    elseif letter == 'i' or letter == 'I' or letter ~= 'x' and SIZES[letter] then
      local bytes = sub(data, position + 1, position + size)
      if big then bytes = reverse(bytes) end
      if letter == 'f' then
        local _, word = read_halves(bytes)
        value = float_value(word, 23, 0, 8, 23)
      elseif letter == 'd' then
        local high, low = read_halves(bytes)
        value = float_value(high, 20, low, 11, 52)
      else
        value = integer(bytes, size, find(letter, '%l'))
      end
    elseif letter ~= 'x' then
      big, alignment, pos = control(layout, letter, pos, big, alignment)
    end
    if value then
      count = count + 1
      results[count] = value
    end
    position = position + size
  end
  results[count + 1] = position + 1
  return unpack(results, 1, count + 1)
end

function struct.size(...)
  local layout = match(text_argument(1, select('#', ...), (...)), '^%Z*')
  local total, pos = 0, 1
  local big, alignment = false, 1
  while pos <= #layout do
    local letter, size = sub(layout, pos, pos), nil
    size, pos = option_size(layout, letter, pos + 1)
    if alignment > 1 then total = total + padding(total, letter, size, alignment) end
    if letter == 's' or letter == 'c' and size == 0 then
      fail("option '" .. (letter == 's' and 's' or 'c0') .. "' has no fixed size", 1)
    end
    total = total + size
    if not find(letter, '%w') then
      big, alignment, pos = control(layout, letter, pos, big, alignment)
    end
  end
  return total
end

native.accelerate(struct, 'struct')

return struct
