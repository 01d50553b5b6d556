-- The `bit` library available to Redis scripts: bitwise operations on signed 32-bit integers.

local floor, format, frexp, getinfo = math.floor, string.format, math.frexp, debug.getinfo
local select, sub, tonumber, type, upper = select, string.sub, tonumber, type, string.upper

local fail = (...)(getinfo(1, 'S').source)
local native = select(2, ...) -- fast paths in C; see native.py
local WORD = 2 ^ 32
local HALF = 2 ^ 31

-- Adding this to a number leaves its rounded integer value in the low bits of the sum's mantissa.
local SHIFTER = 2 ^ 52 + 2 ^ 51

-- Returns argument `number` as a signed 32-bit integer. As in LuaBitOp, larger numbers wrap around.
local function int32_argument(number, ...)
  local value = select(number, ...)
  if type(value) ~= 'number' then
    local actual_type = select('#', ...) < number and 'no value' or type(value)
    value = type(value) == 'string' and tonumber(value)
      or fail('number expected, got ' .. actual_type, number)
  end
  local sum = value + SHIFTER
  local whole = sum - SHIFTER
  if whole >= -HALF and whole < HALF then return whole end
  if sum - sum ~= 0 then return 0 end
  local bits = frexp(sum < 0 and -sum or sum) * 2 ^ 53 % WORD
  return bits < HALF and bits or bits - WORD
end

local function signed(bits)
  bits = bits % WORD
  return bits < HALF and bits or bits - WORD
end

-- A lookup table for the bitwise AND of two 4-bit numbers, indexed by 16 * one + other.
local COMMON = {}
for one = 0, 15 do
  for other = 0, 15 do
    local common = 0
    for bit = 0, 3 do
      local weight = 2 ^ bit
      if one % (2 * weight) >= weight and other % (2 * weight) >= weight then common = common + weight end
    end
    COMMON[16 * one + other] = common
  end
end

local function bitwise_and(one, other)
  local common, weight = 0, 1
  one, other = one % WORD, other % WORD
  while one > 0 and other > 0 do
    local low, other_low = one % 16, other % 16
    common = common + COMMON[16 * low + other_low] * weight
    one, other, weight = (one - low) / 16, (other - other_low) / 16, weight * 16
  end
  return common
end

local bit = {}

function bit.tobit(...)
  local value = int32_argument(1, ...)
  return value
end

function bit.bnot(...)
  local value = int32_argument(1, ...)
  return -1 - value
end

function bit.band(...)
  local result = int32_argument(1, ...)
  for number = 2, select('#', ...) do result = bitwise_and(result, (int32_argument(number, ...))) end
  return signed(result)
end

function bit.bor(...)
  local result = int32_argument(1, ...)
  for number = 2, select('#', ...) do
    local value = int32_argument(number, ...)
    result = signed(result + value - bitwise_and(result, value))
  end
  return result
end

function bit.bxor(...)
  local result = int32_argument(1, ...)
  for number = 2, select('#', ...) do
    local value = int32_argument(number, ...)
    result = signed(result + value - 2 * bitwise_and(result, value))
  end
  return result
end

function bit.lshift(...)
  local value, count = int32_argument(1, ...), int32_argument(2, ...) % 32
  return signed(value * 2 ^ count)
end

function bit.rshift(...)
  local value, count = int32_argument(1, ...), int32_argument(2, ...) % 32
  return signed(floor(value % WORD / 2 ^ count))
end

function bit.arshift(...)
  local value, count = int32_argument(1, ...), int32_argument(2, ...) % 32
  return floor(value / 2 ^ count)
end

local function rotated(value, count)
  value = value % WORD
  local high = floor(value / 2 ^ (32 - count))
  return signed(value * 2 ^ count % WORD + high)
end

function bit.rol(...)
  local value, count = int32_argument(1, ...), int32_argument(2, ...)
  return rotated(value, count % 32)
end

function bit.ror(...)
  local value, count = int32_argument(1, ...), int32_argument(2, ...)
  return rotated(value, -count % 32)
end

function bit.bswap(...)
  local value, swapped = int32_argument(1, ...) % WORD, 0
  for _ = 1, 4 do
    local low = value % 256
    swapped = swapped * 256 + low
    value = (value - low) / 256
  end
  return signed(swapped)
end

function bit.tohex(...)
  local value, digits = int32_argument(1, ...) % WORD, 8
  if select('#', ...) > 1 then digits = int32_argument(2, ...) end
  local text = format('%08x', value)
  if digits < 0 then text, digits = upper(text), -digits end
  return digits < 8 and sub(text, 9 - digits) or text
end

native.accelerate(bit, 'bit')

return bit
