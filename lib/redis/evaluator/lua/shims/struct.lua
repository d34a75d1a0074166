-- Gives `struct` the integer sizes of a 64-bit machine. The original still handles floats and strings.

local inputs = ...
local badArgument, checkNumber = inputs.errors.badArgument, inputs.errors.checkNumber
local toUnsigned = inputs.integers.toUnsigned

local unpack, rawTonumber, floor = unpack, tonumber, math.floor
local pack, unpackField, rawSize = struct.pack, struct.unpack, struct.size
local INTEGER_SIZES = {b = 1, B = 1, h = 2, H = 2, i = 4, I = 4, l = 8, L = 8, T = 8}
local OTHER_SIZES = {f = 4, d = 8, x = 1, c = 1, s = 0}

local function fieldsOf(layout)
  local fields, order, alignment = {}, '<', 1
  for option, digits in string.gmatch(layout, '(.)(%d*)') do
    -- Call the original `struct.size` only so that it raises its error for a malformed option.
    if option ~= 'c' and option .. digits ~= 's' then rawSize(option .. digits) end
    if option == '<' or option == '>' then
      order = option
    elseif option == '!' then
      alignment = rawTonumber(digits) or 8
    elseif option ~= ' ' then
      local size = rawTonumber(digits) or INTEGER_SIZES[option] or OTHER_SIZES[option]
      if INTEGER_SIZES[option] and (size < 1 or size > 8) then
        error('the gateway supports only integers of 1 to 8 bytes in struct')
      end
      fields[#fields + 1] = {
        option = option,
        layout = order .. option .. digits,
        size = size,
        isBigEndian = order == '>',
        alignment = option:find('[cs]') and 1 or math.min(size, alignment),
      }
    end
  end
  return fields
end

local function paddingBefore(field, offset)
  local mask = field.alignment - 1
  return bit.band(field.alignment - bit.band(offset, mask), mask)
end

local function packInteger(field, number)
  local integer = toUnsigned(number)
  local bytes = pack('<I4I4', integer % 2^32, floor(integer / 2^32) % 2^32):sub(1, field.size)
  return field.isBigEndian and bytes:reverse() or bytes
end

local function unpackInteger(field, bytes)
  if field.isBigEndian then bytes = bytes:reverse() end
  local isNegative = field.option:find('%l') and bytes:byte(-1) >= 128
  local extension = string.rep(isNegative and '\255' or '\0', 8 - field.size)
  local low, high = unpackField(isNegative and '<I4i4' or '<I4I4', bytes .. extension)
  return high * 2^32 + low
end

local wide = {}

function wide.pack(layout, ...)
  local values, index, parts, offset = {...}, 1, {}, 0
  for _, field in ipairs(fieldsOf(layout)) do
    local bytes = string.rep('\0', paddingBefore(field, offset))
    if INTEGER_SIZES[field.option] then
      bytes = bytes .. packInteger(field, checkNumber(values[index], index + 1, 'pack'))
    else
      bytes = bytes .. pack(field.layout, values[index])
    end
    if field.option ~= 'x' then index = index + 1 end
    parts[#parts + 1] = bytes
    offset = offset + #bytes
  end
  return table.concat(parts)
end

function wide.unpack(layout, data, start)
  local values, position = {}, unpackField('', data, start)
  for _, field in ipairs(fieldsOf(layout)) do
    local size = field.size
    if field.option == 'c' and size == 0 then
      size = floor(rawTonumber((table.remove(values))) or error("format 'c0' needs a previous size"))
    end
    position = position + paddingBefore(field, position - 1)
    local last = position + size - 1
    if size < 0 or last > string.len(data) then badArgument(2, 'unpack', 'data string too short') end
    if INTEGER_SIZES[field.option] then
      values[#values + 1] = unpackInteger(field, string.sub(data, position, last))
    elseif field.option == 'c' then
      values[#values + 1] = string.sub(data, position, last)
    elseif field.option ~= 'x' then
      local value, nextPosition = unpackField(field.layout, data, position)
      values[#values + 1] = value
      last = nextPosition - 1
    end
    position = last + 1
  end
  values[#values + 1] = position
  return unpack(values)
end

function wide.size(layout)
  local size = 0
  for _, field in ipairs(fieldsOf(layout)) do
    if field.size == 0 then badArgument(1, 'size', "option '" .. field.layout:sub(2) .. "' has no fixed size") end
    size = size + paddingBefore(field, size) + field.size
  end
  return size
end

return {struct = wide}
