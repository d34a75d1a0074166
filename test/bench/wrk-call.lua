-- wrk -s wrk-call.lua URL -- KEYS METHOD PATH BODY [NAME VALUE]…: any call; {} in the path stands for a random key, {escaped}
-- for one with an escape; the body {value} for 1 to 64 bytes. One line of JSON at the end.
local keys, method, path, body, headers = 0, "GET", "/", nil, {}

function init(args)
  keys, method, path = tonumber(args[1]), args[2], args[3]
  if args[4] ~= "" then body = args[4] end
  for i = 5, #args, 2 do headers[args[i]] = args[i + 1] end
  headers["Host"] = wrk.headers["Host"]
  math.randomseed(os.time())
end

function request()
  local number = string.format("%08d", math.random(0, keys - 1))
  local target = string.gsub(string.gsub(path, "{}", "bench:" .. number), "{escaped}", "bench%%3A" .. number)
  return wrk.format(method, target, headers, body == "{value}" and string.rep("v", math.random(1, 64)) or body)
end

-- A status says what the call found, which may be nothing.
function done(summary)
  local errors = summary.errors
  io.write(string.format('RESULT {"requests":%d,"seconds":%.6f,"errors":%d}\n', summary.requests, summary.duration / 1e6, errors.connect + errors.read + errors.write + errors.timeout))
end
