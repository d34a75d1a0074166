-- Loads the other shims, and puts their functions in place of the library's.
--
-- A shim takes one table of inputs and returns one table. It changes no global itself. Nothing is replaced
-- until all shims have loaded, so a function that a shim saves in a local at its top is the library's own.

-- The host passes the shims' file names in KEYS, and their sources in ARGV.
local sources = {}
for index, name in ipairs(KEYS) do sources[name] = ARGV[index] end

local function loadShim(name, inputs)
  -- All shims have the same chunk name, by which errors.lua recognizes their positions in a message.
  local chunk, syntaxError = loadstring(sources[name], '=shim')
  if not chunk then error(name .. ': ' .. syntaxError) end
  return chunk(inputs)
end

-- engine.ts connects the library's two calls to the functions of its `Host`.
local runCommand, callHost = redis.pcall, redis.call

local errors = loadShim('errors.lua', {callHost = callHost})
local integers = loadShim('integers.lua', {callHost = callHost})
local structs = loadShim('struct.lua', {errors = errors, integers = integers})
local messagePack = loadShim('message-pack.lua', {})
local text = loadShim('text.lua', {})
local random = loadShim('random.lua', {errors = errors, integers = integers})
local serverApi = loadShim('server-api.lua', {runCommand = runCommand, callHost = callHost, errors = errors, integers = integers})
local runScript = loadShim('run-script.lua', {
  errors = errors,
  integers = integers,
  randomseed = random.math.randomseed,
  resetRespVersion = serverApi.resetRespVersion,
})

-- Each target must be among the `SHIMMED_TABLES` of engine.ts, which unlocks them.
local function install(target, replacements)
  for name, value in pairs(replacements) do target[name] = value end
end

install(_G, errors.globals)
install(getmetatable(_G), errors.globalsMetatable)
install(_G, integers.globals)
install(string, integers.string)
install(struct, structs.struct)
install(cmsgpack, messagePack.cmsgpack)
install(_G, text.globals)
install(math, text.math)
install(math, random.math)
install(redis, serverApi.redis)
install(_G, runScript.globals)
install(cjson, runScript.cjson)
