-- Sends a request for random keys. The arguments are the text before and after a key's digits, and the
-- number of keys.
local head, tail, keys

function init(args)
  head, tail, keys = args[1], args[2], tonumber(args[3])
  math.randomseed(os.time())
end

function request()
  return string.format('%s%08d%s', head, math.random(0, keys - 1), tail)
end

function done(summary, latency)
  local errors, seconds = summary.errors, summary.duration / 1e6
  print(string.format(
    'RESULT {"answered":%d,"failed":%d,"rate":%f,"p50Ms":%f,"p99Ms":%f,"cpuShare":%f}',
    summary.requests,
    errors.connect + errors.read + errors.write + errors.status + errors.timeout,
    summary.requests / seconds,
    latency:percentile(50) / 1000,
    latency:percentile(99) / 1000,
    os.clock() / seconds
  ))
end
