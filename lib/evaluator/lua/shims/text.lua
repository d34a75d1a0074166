-- Makes values print as they do with Valkey's C library. Scripts put such text into the names of keys.

local null, rawequal = cjson.null, rawequal
local NAN = tonumber('nan')

-- An error names a function by the variable through which it was called.
local tostring = tostring
local function toText(...)
  if rawequal((...), null) then return 'userdata: (nil)' end
  return (tostring(...))
end

-- Outside their domains, these functions give a NaN that prints without a minus sign.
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
