-- Adds support for 64-bit integers to `string.format` and `tonumber`.
-- In C, casting an out-of-range double to an integer depends on the CPU. These casts match x86-64.

local inputs = ...
local callHost = inputs.callHost

local type, select, unpack, rawTonumber = type, select, unpack, tonumber
local format, floor, ceil = string.format, math.floor, math.ceil

local function toSigned(number)
  if not (number >= -2^63 and number < 2^63) then return -2^63 end
  if number > -1 and number < 1 then return 0 end
  return number < 0 and ceil(number) or floor(number)
end

-- Casts to uint64. A negative result represents its two's complement, which a double can't hold exactly.
local function toUnsigned(number)
  if number >= 2^64 then return 0 end
  return number >= 2^63 and number or toSigned(number)
end

local function formatInteger(number, flags, width, precision, conversion)
  local isSigned = conversion == 'd' or conversion == 'i'
  local decimal = format('%.0f', isSigned and toSigned(number) or toUnsigned(number))
  if isSigned and flags .. width .. precision == '' then return decimal end
  return callHost('formatInteger', decimal, flags, width, precision, conversion)
end

local function wideFormat(...)
  local args, index = {...}, 1
  local function replaceWideInteger(flags, width, precision, conversion)
    if conversion == '%' then return end
    index = index + 1
    local number = conversion:find('[cdiouxX]') and rawTonumber(args[index])
    local isMalformed = #flags > 5 or #width > 2 or #precision > 3
    if not number or isMalformed or (number >= 0 and number < 2^31) then return end
    if conversion == 'c' then
      args[index] = number < 0 and number or 0
      return
    end
    args[index] = formatInteger(number, flags, width, precision, conversion)
    return '%s'
  end
  if type(args[1]) == 'string' then
    args[1] = args[1]:gsub('%%([-+ #0]*)(%d*)(%.?%d*)(.)', replaceWideInteger)
  end
  return format(unpack(args, 1, select('#', ...)))
end

-- Lua's errors name a function after the variable used to call it, so this local must be `tonumber`.
local tonumber = rawTonumber
local function wideTonumber(...)
  local text, base = ...
  local number = tonumber(...)
  -- lua-redis-wasm parses `0x` without digits as 0, but Valkey returns nil.
  if number == 0 and string.find(text, '[xX]%s*$') then return nil end
  if base == nil or number == nil then return number end
  base = floor(base)
  if base == 10 or (number < 2^31 and not string.find(text, '-', 1, true)) then return number end
  return tonumber(callHost('parseUnsigned', text, base))
end

return {
  toSigned = toSigned,
  toUnsigned = toUnsigned,
  string = {format = wideFormat},
  globals = {tonumber = wideTonumber},
}
