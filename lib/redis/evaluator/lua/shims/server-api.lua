-- Provides Valkey's functions and constants for the table `redis`, whose other name is `server`.

local inputs = ...
local runCommand, callHost = inputs.runCommand, inputs.callHost
local toSigned, END_OF_RUN = inputs.integers.toSigned, inputs.errors.END_OF_RUN

local type, select, unpack, rawTonumber, format = type, select, unpack, tonumber, string.format
local sha1hex, setresp = redis.sha1hex, redis.setresp

local api = {}
local respVersion

local function raise(message)
  error({err = 'ERR ' .. message})
end

-- Converts a number to a command argument. lua-redis-wasm would round it to 14 digits.
local function wordOf(number)
  if number ~= number then return tostring(number) end
  if number == 0 then return '0' end
  if number % 1 == 0 and number >= -2^62 and number <= 2^62 then return format('%.0f', number) end
  return callHost('formatDouble', format('%.17g', number))
end

-- RESP3 nulls must be nil, but lua-redis-wasm gives false. No command returns a real boolean.
local function withNilForNull(reply)
  if type(reply) ~= 'table' then return reply or nil end
  for key, item in pairs(reply) do reply[key] = withNilForNull(item) end
  return reply
end

local function tryCommand(...)
  local words = {...}
  for index = 1, select('#', ...) do
    local kind = type(words[index])
    if kind == 'number' then
      words[index] = wordOf(words[index])
    elseif kind ~= 'string' then
      return {err = 'ERR Command arguments must be strings or integers'}
    end
  end
  local reply = runCommand(unpack(words))
  if type(reply) == 'table' and reply.ok == END_OF_RUN then error(END_OF_RUN, 0) end
  if respVersion == 3 then return withNilForNull(reply) end
  return reply
end

api.pcall = tryCommand

function api.call(...)
  local reply = tryCommand(...)
  if type(reply) == 'table' and reply.err then error(reply) end
  return reply
end

local function isOneString(...)
  return select('#', ...) == 1 and type(...) == 'string'
end

function api.status_reply(...)
  if not isOneString(...) then return {err = 'ERR wrong number or type of arguments'} end
  return {ok = ...}
end

function api.error_reply(...)
  if not isOneString(...) then return {err = 'ERR wrong number or type of arguments'} end
  local text = string.match(..., '^%-?(%Z*)')
  local code, message = text:match('^(.-) (.*)')
  return {err = (code or 'ERR') .. ' ' .. (message or text):match('^[\r\n]*(.-)[\r\n]*$')}
end

function api.sha1hex(...)
  if select('#', ...) ~= 1 then raise('wrong number of arguments') end
  local kind = type(...)
  return sha1hex((kind == 'string' or kind == 'number') and ... or '')
end

function api.setresp(...)
  if select('#', ...) ~= 1 then raise('server.setresp() requires one argument.') end
  local version = toSigned(rawTonumber(...) or 0)
  if version ~= 2 and version ~= 3 then raise('RESP version must be 2 or 3.') end
  respVersion = version
  setresp(version)
end

function api.log(...)
  if select('#', ...) < 2 then raise('server.log() requires two arguments or more.') end
  local level = toSigned(rawTonumber((...)) or raise('First argument must be a number (log level).'))
  if level < redis.LOG_DEBUG or level > redis.LOG_WARNING then raise('Invalid log level.') end
end

function api.set_repl(targets)
  if targets ~= api.REPL_ALL then raise('the gateway replicates all writes: set_repl takes only REPL_ALL') end
end

function api.acl_check_cmd() raise('the gateway has no ACL: acl_check_cmd is not supported') end
function api.replicate_commands() return true end
function api.breakpoint() return false end
function api.debug() end

api.REPL_NONE, api.REPL_AOF, api.REPL_REPLICA, api.REPL_SLAVE, api.REPL_ALL = 0, 1, 2, 2, 3
api.REDIS_VERSION, api.REDIS_VERSION_NUM = '7.2.4', 0x070204

local function resetRespVersion()
  respVersion = 2
end

return {resetRespVersion = resetRespVersion, redis = api}
