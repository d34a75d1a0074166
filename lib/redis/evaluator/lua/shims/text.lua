-- Makes `cjson.null` and NaN print as they do in Valkey, because scripts may use that text in key names.

local null, rawequal = cjson.null, rawequal
local NAN = tonumber('nan')

-- Lua's errors name a function after the variable used to call it, so this local must be `tostring`.
local tostring = tostring
local function toText(...)
  if rawequal((...), null) then return 'userdata: (nil)' end
  return (tostring(...))
end

-- For arguments outside their domains, these functions must return `nan`, as in Valkey, and not `-nan`.
local log, log10, acos, asin = math.log, math.log10, math.acos, math.asin

local function unsigned(result, argument)
  return result ~= result and argument == argument and NAN or result
end

return {
  globals = {tostring = toText},
  math = {
    log = function(...) return unsigned(log(...), ...) end,
    log10 = function(...) return unsigned(log10(...), ...) end,
    acos = function(...) return unsigned(acos(...), ...) end,
    asin = function(...) return unsigned(asin(...), ...) end,
  },
}
