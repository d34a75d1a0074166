-- Loads the shims: Lua files that replace functions of lua-redis-wasm to match Valkey's behaviour.
--
-- Each shim takes a table of inputs and returns a table, without changing any global. Functions are replaced
-- only after all shims have loaded, so a shim can save the original function in a local.

-- engine.ts passes the names of the Lua files to load in KEYS, and their sources in ARGV.
local sources = {}
for index, name in ipairs(KEYS) do sources[name] = ARGV[index] end

local function loadShim(name, inputs)
  -- All files get the chunk name `shim`, so that errors.lua can recognize them in error messages.
  local chunk, syntaxError = loadstring(sources[name], '=shim')
  if not chunk then error(name .. ': ' .. syntaxError) end
  return chunk(inputs)
end

-- engine.ts binds the original `redis.pcall` and `redis.call` to these two JavaScript callbacks.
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

-- Replaces functions in a global table. engine.ts must list it in `SHIMMED_TABLES` to make it writable.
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
