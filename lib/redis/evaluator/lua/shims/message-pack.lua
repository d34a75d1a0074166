-- Makes `cmsgpack` reject numbers outside int64, for which lua-redis-wasm and Valkey give different results.

local type = type
local NESTING_MAX = 16
local PACKED_INT64_MAX, PACKED_INT64_MIN = '\207\127\255\255\255', '\211\128%z%z%z'
local PACKED_ABOVE_INT64 = '\207[\128-\255]'

local function checkRange(value, depth)
  if type(value) == 'table' and depth <= NESTING_MAX then
    for key, item in pairs(value) do
      checkRange(key, depth + 1)
      checkRange(item, depth + 1)
    end
  elseif type(value) == 'number' and (value >= 2^63 or value < -2^63) and math.abs(value) < math.huge then
    error('the gateway supports only numbers within 64 bits in cmsgpack')
  end
end

local checked = {}

local pack = cmsgpack.pack
function checked.pack(...)
  local packed = pack(...)
  if packed:find(PACKED_INT64_MAX) or packed:find(PACKED_INT64_MIN) then checkRange({...}, 0) end
  return packed
end

for _, name in ipairs({'unpack', 'unpack_one', 'unpack_limit'}) do
  local unpack = cmsgpack[name]
  checked[name] = function(...)
    local packed = ...
    if type(packed) == 'string' and packed:find(PACKED_ABOVE_INT64) then checkRange({unpack(...)}, 0) end
    return unpack(...)
  end
end

return {cmsgpack = checked}
