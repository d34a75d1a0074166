-- Raises and catches errors as Valkey does. Messages cite lines of the user's script, not of these shims.

local inputs = ...
local callHost = inputs.callHost

local type = type
local rawPcall, rawXpcall, rawTonumber = pcall, xpcall, tonumber
local SHIM_FRAMES_MAX = 16
-- interpreter.ts replies to a command with this status to abort the script.
local END_OF_RUN = 'the evaluation is incomplete'

local function currentLine()
  for level = 2, SHIM_FRAMES_MAX do
    local _, position = rawPcall(error, '', level)
    local line = position:match('^user_script:(%d+):')
    if line then return line end
  end
  return callHost('lineOfTailCall')
end

local function withScriptLine(problem)
  local message = type(problem) == 'string' and problem:match('^shim:%d+: (.*)')
  return message and 'user_script:' .. currentLine() .. ': ' .. message or problem
end

local function badArgument(index, name, reason)
  error('bad argument #' .. index .. " to '" .. name .. "' (" .. reason .. ')')
end

local function checkNumber(value, index, name)
  return rawTonumber(value) or badArgument(index, name, 'number expected, got ' .. type(value))
end

-- Re-raises aborts and resource limit errors. Valkey has neither, so a script must not catch them.
local function raiseIfLimit(problem)
  if type(problem) ~= 'string' then return end
  if problem == END_OF_RUN or problem == 'not enough memory' or problem:find('Script killed by fuel limit', 1, true) then
    error(problem, 0)
  end
end

local function resultsOfPcall(isOk, ...)
  if isOk then return true, ... end
  local problem = ...
  raiseIfLimit(problem)
  if type(problem) == 'table' and type(problem.err) == 'string' then return false, problem.err end
  return false, withScriptLine(problem)
end

local globals = {}

function globals.pcall(...)
  return resultsOfPcall(rawPcall(...))
end

function globals.xpcall(body, handler)
  local caught
  local function results(...)
    raiseIfLimit(caught)
    return ...
  end
  return results(rawXpcall(body, function(problem)
    caught = problem
    return handler(withScriptLine(problem))
  end))
end

local function raiseUnknownGlobal(_, name)
  error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
end

return {
  END_OF_RUN = END_OF_RUN,
  currentLine = currentLine,
  withScriptLine = withScriptLine,
  badArgument = badArgument,
  checkNumber = checkNumber,
  raiseIfLimit = raiseIfLimit,
  globals = globals,
  globalsMetatable = {__index = raiseUnknownGlobal},
}
