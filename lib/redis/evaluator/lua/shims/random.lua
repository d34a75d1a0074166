-- Implements `math.random` with POSIX's lrand48, so that a seed gives the same numbers as in Valkey.

local inputs = ...
local badArgument, checkNumber = inputs.errors.badArgument, inputs.errors.checkNumber
local toSigned = inputs.integers.toSigned

local select, floor = select, math.floor

-- The generator's 48-bit state is split into 24-bit halves, so that each product is exact in a double.
local HALF, MULTIPLIER_HIGH, MULTIPLIER_LOW, INCREMENT = 2^24, 0x5DE, 0xECE66D, 0xB
local DRAW_MAX = 2^31 - 1
local high, low

local function checkInt32(value, index, name)
  return bit.tobit(toSigned(checkNumber(value, index, name)) % 2^32)
end

local function nextFraction()
  local lowProduct = low * MULTIPLIER_LOW + INCREMENT
  high = (high * MULTIPLIER_LOW + low * MULTIPLIER_HIGH + floor(lowProduct / HALF)) % HALF
  low = lowProduct % HALF
  return floor((high * HALF + low) / 2^17) % DRAW_MAX / DRAW_MAX
end

local function randomseed(seed)
  local state = checkInt32(seed, 1, 'randomseed') % 2^32 * 2^16 + 0x330E
  high, low = floor(state / HALF), state % HALF
end

local function random(...)
  local fraction, count = nextFraction(), select('#', ...)
  if count == 0 then return fraction end
  if count > 2 then error('wrong number of arguments') end
  local from = count == 2 and checkInt32(..., 1, 'random') or 1
  local through = checkInt32(select(count, ...), count, 'random')
  if from > through then badArgument(count, 'random', 'interval is empty') end
  return floor(fraction * bit.tobit(through - from + 1)) + from
end

return {math = {randomseed = randomseed, random = random}}
