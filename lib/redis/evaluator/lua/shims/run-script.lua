-- Runs one script, and converts its result or error to the flat list that `fromLua` in values.ts reads.
-- interpreter.ts calls `__run_script`, and appends the source, its cache number and a random seed to ARGV.

local inputs = ...
local currentLine, withScriptLine = inputs.errors.currentLine, inputs.errors.withScriptLine
local raiseIfLimit = inputs.errors.raiseIfLimit
local toSigned = inputs.integers.toSigned
local randomseed, resetRespVersion = inputs.randomseed, inputs.resetRespVersion

local type, unpack, rawget, rawXpcall, format = type, unpack, rawget, xpcall, string.format
local REPLY_DEPTH_MAX = 200

-- Functions that reset the settings a script changed, so that no result depends on which scripts ran before.
local restorers = {}
local globals, cjsonSettings = {}, {}

for _, name in ipairs({
  'decode_invalid_numbers', 'decode_max_depth', 'encode_invalid_numbers', 'encode_keep_buffer',
  'encode_max_depth', 'encode_number_precision', 'encode_sparse_array', 'decode_array_with_array_mt',
}) do
  local configure = cjson[name]
  local defaults = {configure()}
  cjsonSettings[name] = function(...)
    restorers[name] = function() configure(unpack(defaults)) end
    return configure(...)
  end
end

local collectgarbage = collectgarbage
function globals.collectgarbage(...)
  restorers.collectgarbage = function()
    collectgarbage('setpause', 200)
    collectgarbage('setstepmul', 200)
    collectgarbage('restart')
  end
  return collectgarbage(...)
end

local function fieldOf(value, name, kind)
  local field = rawget(value, name)
  return type(field) == kind and field
end

local function scalarReplyOf(value)
  if fieldOf(value, 'err', 'string') then return {'error', value.err} end
  if fieldOf(value, 'ok', 'string') then return {'status', value.ok} end
  if fieldOf(value, 'double', 'number') then return {'double', format('%.17g', value.double)} end
  if fieldOf(value, 'big_number', 'string') then return {'bigNumber', value.big_number} end
  local verbatim = fieldOf(value, 'verbatim_string', 'table')
  local isVerbatim = verbatim and fieldOf(verbatim, 'format', 'string') and fieldOf(verbatim, 'string', 'string')
  return isVerbatim and {'verbatim', verbatim.string, verbatim.format}
end

-- Serializes a script's result to a flat list, because lua-redis-wasm converts tables unlike Valkey.
local function appendReply(list, value, depth)
  local kind = type(value)
  local scalar = kind == 'table' and scalarReplyOf(value)
  if kind == 'string' or kind == 'boolean' then
    list[#list + 1] = value
  elseif kind == 'number' then
    list[#list + 1] = toSigned(value)
  elseif kind ~= 'table' or scalar then
    list[#list + 1] = scalar or {'null'}
  else
    if depth > REPLY_DEPTH_MAX then error('reached lua stack limit', 0) end
    local map, set = fieldOf(value, 'map', 'table'), fieldOf(value, 'set', 'table')
    local header = {map and 'map' or set and 'set' or 'array', 0}
    list[#list + 1] = header
    local iterate = (map or set) and pairs or ipairs
    for key, item in iterate(map or set or value) do
      if map or set then appendReply(list, key, depth + 1) end
      if map or not set then appendReply(list, item, depth + 1) end
      header[2] = header[2] + 1
    end
  end
  return list
end

local function describeError(problem)
  local message = 'ERR ' .. tostring(withScriptLine(problem))
  if type(problem) == 'table' then message = fieldOf(problem, 'err', 'string') or 'ERR unknown error' end
  return message:match('%Z*') .. ' script: on @user_script:' .. currentLine() .. '.'
end

-- Each entry is a compiled script, or the message of its syntax error.
local compiledScripts = {}

-- Compiles and caches a script, or looks it up if `source` is empty. A new script 1 clears the cache.
local function compile(number, source)
  if source == '' then return compiledScripts[number] end
  if number == '1' then compiledScripts = {} end
  local script, syntaxError = loadstring(source, '@user_script')
  compiledScripts[number] = script or syntaxError
  return compiledScripts[number]
end

function globals.__run_script()
  for name, restore in pairs(restorers) do
    restore()
    restorers[name] = nil
  end
  resetRespVersion()
  randomseed(table.remove(ARGV))
  local number, source = table.remove(ARGV), table.remove(ARGV)
  local script = compile(number, source)
  if type(script) == 'string' then return {{'error', 'ERR Error compiling script (new function): ' .. script}} end
  local isOk, result = rawXpcall(function() return appendReply({}, script(), 1) end, describeError)
  if isOk then return result end
  raiseIfLimit(result)
  return {{'error', result}}
end

return {globals = globals, cjson = cjsonSettings}
