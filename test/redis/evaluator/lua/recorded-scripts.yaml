# Scripts with the replies of Valkey 9.1 in RESP3. A space stands for each line end of a reply.
# Each script runs on an empty database, with the key "key" and the argument "argument".

string.format:
  - script: |-
      return string.format('%d %i %u', 1799141400007, -1799141400007.9, '1799141400007')
    reply: "$42 1799141400007 -1799141400007 1799141400007"
  - script: |-
      return ('%x %X %o %u'):format(2^40 + 255, 2^63 + 2^43 * 5, 2^40, -1)
    reply: "$64 100000000ff 8000280000000000 20000000000000 18446744073709551615"
  - script: |-
      return string.format('%020d|%-16d|%+d|% d|%.15d|%5d|%05d', 2^40, 2^40, 2^40, 2^40, -2^40, -3, -3)
    reply: "$96 00000001099511627776|1099511627776   |+1099511627776| 1099511627776|-001099511627776|   -3|-0003"
  - script: |-
      return string.format('%#x|%#o|%#018X|%020.14x|%.0d|%#x|%d', 2^40, 2^40, 2^40, 2^40, -0.5, -0.5, -0.5)
    reply: "$74 0x10000000000|020000000000000|0X0000010000000000|      00010000000000||0|0"
  - script: |-
      return string.format('%%d %s %d %5.2s %q %c%c', 2^53, 2^53, 'abc', 'a\0"', 65, -190)
    reply: "$57 %d 9.007199254741e+15 9007199254740992    ab \"a\\000\\\"\" AB"
  - script: |-
      return string.format('%e %E %f %g %G %.17g %.0f %#g', 1e300, 1/3, 2^60, 1e-5, 1e20, 0.1, 2.5, 1)
    reply: "$95 1.000000e+300 3.333333E-01 1152921504606846976.000000 1e-05 1E+20 0.10000000000000001 2 1.00000"
  - script: |-
      return string.format('%d', 'x')
    reply: "-ERR user_script:1: bad argument #2 to 'format' (number expected, got string) script: on @user_script:1."
  - script: |-
      return string.format('%d %d', 2^40)
    reply: "-ERR user_script:1: bad argument #3 to 'format' (no value) script: on @user_script:1."
  - script: |-
      return string.format('%100d', 2^40)
    reply: "-ERR user_script:1: invalid format (width or precision too long) script: on @user_script:1."
  - script: |-
      return string.format('%ld', 2^40)
    reply: "-ERR user_script:1: invalid option '%l' to 'format' script: on @user_script:1."

tostring and tonumber:
  - script: |-
      return {tostring(2^53), 1799141400007 .. '', tostring(1/0), tostring(1e15), table.concat({2^40, 0.1}, ' ')}
    reply: "*5 $18 9.007199254741e+15 $13 1799141400007 $3 inf $5 1e+15 $17 1099511627776 0.1"
  - script: |-
      return {tonumber('ffffffffff', 16), tonumber(' 0XFFFFFFFFFF ', 16), tonumber('zzzzzzzzzz', 36), tonumber(777777777777, 8)}
    reply: "*4 :1099511627775 :1099511627775 :3656158440062975 :68719476735"
  - script: |-
      return {tostring(tonumber('-1', 2)), tostring(tonumber(('f'):rep(40), 16)), tostring(tonumber('-ffffffff', 16))}
    reply: "*3 $18 1.844674407371e+19 $18 1.844674407371e+19 $19 1.8446744069415e+19"
  - script: |-
      return {tonumber('0xffffffffff'), 0xffffffffff, '0x100000000' + 1, tonumber('1e12', 10), tonumber('0x1p4')}
    reply: "*5 :1099511627775 :1099511627775 :4294967297 :1000000000000 :16"
  - script: |-
      return {type(tonumber('8', 8)), type(tonumber('')), type(tonumber(false)), type(tonumber('0x', 16)), type(tonumber('inf'))}
    reply: "*5 $3 nil $3 nil $3 nil $3 nil $6 number"
  - script: |-
      return tonumber('1', 99)
    reply: "-ERR user_script:1: bad argument #2 to 'tonumber' (base out of range) script: on @user_script:1."
  - script: |-
      return tonumber()
    reply: "-ERR user_script:1: bad argument #1 to 'tonumber' (value expected) script: on @user_script:1."
  - script: |-
      return {('abc'):sub(-2^40, 2^40), ('abc'):find('b', -2^40), ('abc'):byte(1, 2^40)}
    reply: "*5 $3 abc :2 :97 :98 :99"

arguments and replies of commands:
  - script: |-
      redis.call('set', KEYS[1], 1799141400007123) return {redis.call('get', KEYS[1]), redis.call('incrby', KEYS[1], 1e15)}
    reply: "*2 $16 1799141400007123 :2799141400007123"
  - script: |-
      local r = {} for i, n in ipairs({0.1, 1/3, 1e18, 2^62, 5e18, 2^63, 2^70, -1/0}) do r[i] = redis.call('echo', n) end return r
    reply: "*8 $3 0.1 $18 0.3333333333333333 $19 1000000000000000000 $19 4611686018427387904 $5 5e+18 $19 9223372036854776000 $22 1180591620717411300000 $4 -inf"
  - script: |-
      local r = {} for i, n in ipairs({1e-5, 1.5e-7, 0.000123456, 1234567.1234567, 1799141400.007, -0}) do r[i] = redis.call('echo', n) end return r
    reply: "*6 $7 0.00001 $6 1.5e-7 $10 1.23456e-4 $18 1.2345671234567e+6 $14 1799141400.007 $1 0"
  - script: |-
      return {redis.pcall('echo', true), redis.pcall('echo', nil), redis.pcall('echo', {}), redis.pcall()}
    reply: "*4 -ERR Command arguments must be strings or integers -ERR Command arguments must be strings or integers -ERR Command arguments must be strings or integers -ERR Please specify at least one argument for this call"
  - script: |-
      return {type(redis.call('get', 'none')), redis.call('mget', 'none', 'none'), redis.call('ping').ok}
    reply: "*3 $7 boolean *2 _ _ $4 PONG"
  - script: |-
      redis.setresp(3) return {type(redis.call('get', 'none')), #redis.call('mget', 'none'), true, false}
    reply: "*4 $3 nil :0 #t #f"
  - script: |-
      local keys = {} for i = 1, 7000 do keys[i] = 'none' end return #redis.call('mget', unpack(keys))
    reply: ":7000"
  - script: |-
      return {KEYS, ARGV, #ARGV, select('#', ...)}
    reply: "*4 *1 $3 key *1 $8 argument :1 :0"

results:
  - script: |-
      return 0, 'denied'
    reply: ":0"
  - script: |-
      return string.gsub('a-b-c', '-', '_')
    reply: "$5 a_b_c"
  - script: |-
      return nil, 1
    reply: "_"
  - script: |-
      local nothing
    reply: "_"
  - script: |-
      return {2^53 + 2, -2^63, 2^62, -3.9, 2^31, true, false, type, cjson.null, nil, 1}
    reply: "*9 :9007199254740994 :-9223372036854775808 :4611686018427387904 :-3 :2147483648 :1 _ _ _"
  - script: |-
      return {{double = 0.1}, {double = 1/0}, {double = 1e15}, {double = '1'}, {map = {a = {1}}}, {set = {a = 1}}}
    reply: "*6 ,0.1 ,inf ,1000000000000000 *0 %1 $1 a *1 :1 ~1 $1 a"
  - script: |-
      return {{ok = 'a\r\nb\0c'}, {err = 'x\r\n'}, {ok = 'a', err = 'B c'}, {ok = 1}, {err = '-x y'}}
    reply: "*5 +a  b -x -B c *0 --x y"
  - script: |-
      return setmetatable({1}, {__index = function() return 'x' end})
    reply: "*1 :1"
  - script: |-
      local t = {} for i = 1, 30 do t = {t} end return t
    reply: "*1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *1 *0"
  - script: |-
      local r = {} for k in pairs({[2^40] = 1, [1.5] = 1, [-7] = 1}) do r[#r + 1] = k end return r
    reply: "*3 :1099511627776 :1 :-7"

cjson:
  - script: |-
      return cjson.encode({1799141400007, 1799141400007123, 0.1, 2^31, '/\0\255', {}, cjson.null, {a = 1}})
    reply: "$78 [1799141400007,1.7991414000071e+15,0.1,2147483648,\"\\/\\u0000\xff\",{},null,{\"a\":1}]"
  - script: |-
      return cjson.decode('[1799141400007123, -4294967297, 1e12, "\\u00e4", [], null]')
    reply: "*6 :1799141400007123 :-4294967297 :1000000000000 $2 \xc3\xa4 *0 _"
  - script: |-
      return {cjson.encode(cjson.decode('[[], {}]')), cjson.encode({[1] = 1, [3] = 3})}
    reply: "*2 $7 [{},{}] $10 [1,null,3]"
  - script: |-
      return cjson.encode({[1000] = 1})
    reply: "-ERR user_script:1: Cannot serialise table: excessively sparse array script: on @user_script:1."
  - script: |-
      return cjson.encode(1/0)
    reply: "-ERR user_script:1: Cannot serialise number: must not be NaN or Inf script: on @user_script:1."
  - script: |-
      return cjson.decode('{')
    reply: "-ERR user_script:1: Expected object key string but found T_END at character 2 script: on @user_script:1."
  - script: |-
      local json = cjson.new() json.encode_number_precision(3) return json.encode(1/3)
    reply: "$5 0.333"

cmsgpack:
  - script: |-
      return cmsgpack.pack(2^31, 2^32, 1799141400007, -2^31, -2^31 - 1, -2^63, 0.5, 0.1, 1/0)
    reply: "$65 \xce\x80\x00\x00\x00\xcf\x00\x00\x00\x01\x00\x00\x00\x00\xcf\x00\x00\x01\xa2\xe5/\x1d\xc7\xd2\x80\x00\x00\x00\xd3\xff\xff\xff\xff\x7f\xff\xff\xff\xd3\x80\x00\x00\x00\x00\x00\x00\x00\xca?\x00\x00\x00\xcb?\xb9\x99\x99\x99\x99\x99\x9a\xca\x7f\x80\x00\x00"
  - script: |-
      return cmsgpack.pack({'\203\202', 203, 51914, {[2^40] = 2^40}, ('\203'):rep(33), 2^33})
    reply: "$72 \x96\xa2\xcb\xca\xcc\xcb\xcd\xca\xca\x81\xcf\x00\x00\x01\x00\x00\x00\x00\x00\xcf\x00\x00\x01\x00\x00\x00\x00\x00\xd9!\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcb\xcf\x00\x00\x00\x02\x00\x00\x00\x00"
  - script: |-
      return {cmsgpack.unpack(cmsgpack.pack(2^31, 2^32 - 1, 1799141400007123, -2^40, -2^31, {a = 1}))}
    reply: "*6 :2147483648 :4294967295 :1799141400007123 :-1099511627776 :-2147483648 *0"
  - script: |-
      return {cmsgpack.unpack_one(cmsgpack.pack(1, '\207\255'), 1)}
    reply: "*2 :-1 $2 \xcf\xff"
  - script: |-
      return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2^40, 3), 2)}
    reply: "*3 :10 :1 :1099511627776"
  - script: |-
      return cmsgpack.unpack('\207\255')
    reply: "-ERR user_script:1: Missing bytes in input. script: on @user_script:1."

struct:
  - script: |-
      return {struct.unpack('>I8', struct.pack('>I8', 1799141400007))}
    reply: "*2 :1799141400007 :9"
  - script: |-
      return struct.pack('<i8>lLT i6 I4 h B', -2^40, -1, 2^63, 2^33, -2^40, 2^32 + 5, 2^40 + 1, 257.9)
    reply: "$45 \x00\x00\x00\x00\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x80\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\xff\x00\x00\x00\x00\x00\x00\x00\x00\x05\x00\x01\x01"
  - script: |-
      return {struct.unpack('>i8 <i6 I6 b B i3 I', ('\255\254'):rep(20))}
    reply: "*8 :-281479271743490 :-1099528405249 :280375448305407 :-1 :254 :-257 :4294901758 :30"
  - script: |-
      return {struct.size('lLT'), struct.size('!bl'), struct.size('!4bdxc3h'), struct.pack('!bi3xl', 1, 2, 3)}
    reply: "*4 :24 :16 :18 $16 \x01\x00\x00\x02\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00"
  - script: |-
      return {struct.unpack('Bc0sxd>fc2', 'ab' .. struct.pack('Bc0sxd>fc2', 3, 'abc', 'de', 2^40, 2, 'xyz'), 3)}
    reply: "*6 $3 abc $2 de :1099511627776 :2 $2 xy :25"
  - script: |-
      return struct.unpack('I8', 'short')
    reply: "-ERR user_script:1: bad argument #2 to 'unpack' (data string too short) script: on @user_script:1."
  - script: |-
      return struct.unpack('c0', 'a')
    reply: "-ERR user_script:1: format 'c0' needs a previous size script: on @user_script:1."
  - script: |-
      return struct.pack('I8', 'x')
    reply: "-ERR user_script:1: bad argument #2 to 'pack' (number expected, got string) script: on @user_script:1."
  - script: |-
      return struct.size('s')
    reply: "-ERR user_script:1: bad argument #1 to 'size' (option 's' has no fixed size) script: on @user_script:1."

bit and math:
  - script: |-
      return {bit.tobit(2^40 + 1), bit.band(1799141400007, -1), bit.lshift(1, 31), bit.rshift(-1, 1), bit.tohex(-1, -4), bit.bswap(1)}
    reply: "*6 :1 :-449897017 :-2147483648 :2147483647 $4 FFFF :16777216"
  - script: |-
      return {math.floor(2^40 + 0.5), math.ceil(-2^40 - 0.5), math.fmod(2^53, 1000), -2^53 % 1000, math.ldexp(1, 40), math.modf(2^40)}
    reply: "*7 :1099511627776 :-1099511627776 :992 :8 :1099511627776 :1099511627776 :0"
  - script: |-
      return table.concat({math.exp(1), math.log(10), math.log10(1000), math.sin(1e9), math.sqrt(2), 1.1^50, math.tanh(0.5)}, ' ')
    reply: "$95 2.718281828459 2.302585092994 3 0.5458434494487 1.4142135623731 117.3908528797 0.46211715726001"
  - script: |-
      math.randomseed(1) return {math.random(1e9), math.random(-5, 5), tostring(math.random()), math.random(2^32 + 5)}
    reply: "*4 :41630345 :-1 $16 0.83481721851733 :2"
  - script: |-
      math.randomseed(-1799141400007) for i = 1, 100 do math.random() end return math.random(1e9)
    reply: ":4814204"
  - script: |-
      return math.random(0)
    reply: "-ERR user_script:1: bad argument #1 to 'random' (interval is empty) script: on @user_script:1."
  - script: |-
      return math.random(1, 2, 3)
    reply: "-ERR user_script:1: wrong number of arguments script: on @user_script:1."

the table redis:
  - script: |-
      return {server == redis, server.call('ping'), redis.REDIS_VERSION, redis.replicate_commands(), redis.set_repl(redis.REPL_ALL)}
    reply: "*4 :1 +PONG $5 7.2.4 :1"
  - script: |-
      return {redis.sha1hex('\255\0'), redis.sha1hex(2^53), redis.sha1hex(nil), pcall(redis.sha1hex)}
    reply: "*5 $40 da33e41954997c24ad31f6c1845e18510b384f67 $40 0657a6c1a05f84abbec76d2e23050d245b40333f $40 da39a3ee5e6b4b0d3255bfef95601890afd80709 _ $29 ERR wrong number of arguments"
  - script: |-
      return {redis.error_reply('a'), redis.error_reply('-a b'), redis.error_reply('too many'), redis.error_reply(1)}
    reply: "*4 -ERR a -a b -too many -ERR wrong number or type of arguments"
  - script: |-
      return {redis.status_reply('a'), redis.status_reply(), redis.status_reply(1)}
    reply: "*3 +a -ERR wrong number or type of arguments -ERR wrong number or type of arguments"
  - script: |-
      return {redis.log(redis.LOG_DEBUG, 'a', 1)}
    reply: "*0"
  - script: |-
      return {{pcall(redis.log, 1)}, {pcall(redis.log, 'a', 'b')}, {pcall(redis.log, 9, 'b')}, {pcall(redis.setresp, 4)}}
    reply: "*4 *2 _ $48 ERR server.log() requires two arguments or more. *2 _ $48 ERR First argument must be a number (log level). *2 _ $22 ERR Invalid log level. *2 _ $32 ERR RESP version must be 2 or 3."

shebangs:
  - script: |-
      #!lua
      return 1
    reply: ":1"
  - script: |-
      #!lua flags=no-writes,allow-stale
      return redis.call('get', 'none')
    reply: "_"
  - script: |-
      #!lua flags=no-writes
      return redis.call('del', 'none')
    reply: "-ERR Write commands are not allowed from read-only scripts. script: on @user_script:2."
  - script: |-
      #!lua flags=x
      return 1
    reply: "-ERR Unexpected flag in script shebang: x"
  - script: |-
      #!lua name=x
      return 1
    reply: "-ERR Unknown lua shebang option: name=x"
  - script: |-
      #!js
      return 1
    reply: "-ERR Could not find scripting engine 'js'"
  - script: |-
      #!lua
    reply: "-ERR Invalid script shebang"

errors:
  - script: |-
      error({err = 'MY fault'})
    reply: "-MY fault script: on @user_script:1."
  - script: |-
      error({})
    reply: "-ERR unknown error script: on @user_script:1."
  - script: |-
      error()
    reply: "-ERR nil script: on @user_script:1."
  - script: |-
      error('MY fault', 0)
    reply: "-ERR MY fault script: on @user_script:1."
  - script: |-
      return redis.error_reply('MY fuel limit or not enough memory')
    reply: "-MY fuel limit or not enough memory"
  - script: |-
      redis.call('set', KEYS[1], 'x')
      redis.call('incr', KEYS[1])
      return 1
    reply: "-ERR value is not an integer or out of range script: on @user_script:2."
  - script: |-
      redis.call('set', KEYS[1], 'x')
      return redis.call('incr', KEYS[1])
    reply: "-ERR value is not an integer or out of range script: on @user_script:2."
  - script: |-
      local a
      local b = string.format('%d', a)
      return b
    reply: "-ERR user_script:2: bad argument #2 to 'format' (number expected, got nil) script: on @user_script:2."
  - script: |-
      return {{pcall(redis.call, 'incrby', 'a', 'x')}, {pcall(error, {1})}, {pcall(error, 'a')}, {pcall(unpack, {1, 2})}}
    reply: "*4 *2 _ $43 ERR value is not an integer or out of range *2 _ *1 :1 *2 _ $1 a *3 :1 :1 :2"
  - script: |-
      return {xpcall(function() redis.call('incrby', 'a', 'x') end, function(problem) return problem.err end)}
    reply: "*2 _ $43 ERR value is not an integer or out of range"
  - script: |-
      return {pcall(function() return missing end)}
    reply: "*2 _ $79 user_script:1: Script attempted to access nonexistent global variable 'missing'"
  - script: |-
      local function recurse() return 1 + recurse() end return recurse()
    reply: "-ERR user_script:1: stack overflow script: on @user_script:1."
  - script: |-
      return coroutine.wrap(function() coroutine.yield(redis.call('echo', 2^53)) end)()
    reply: "$16 9007199254740992"
  - script: |-
      return (
    reply: "-ERR Error compiling script (new function): user_script:1: unexpected symbol near '<eof>'"

deep nesting:
  - script: |-
      return #cjson.decode(('['):rep(520) .. (']'):rep(520))
    reply: ":1"
  - script: |-
      return #cjson.encode(cjson.decode(('{"a":'):rep(1000) .. '1' .. ('}'):rep(1000)))
    reply: ":6001"
  - script: |-
      return cjson.decode(('['):rep(1001))
    reply: "-ERR user_script:1: Found too many nested data structures (1001) at character 1001 script: on @user_script:1."
  - script: |-
      local t = {} t[1] = t return cjson.encode(t)
    reply: "-ERR user_script:1: Cannot serialise, excessive nesting (1001) script: on @user_script:1."
  - script: |-
      local json = cjson.new() json.encode_max_depth(1e6) local t = {} t[1] = t return json.encode(t)
    reply: "-ERR user_script:1: Cannot serialise, excessive nesting (7998) script: on @user_script:1."
  - script: |-
      local json = cjson.new() json.decode_max_depth(1e6) local function f(n) if n == 0 then json.decode(('['):rep(1e5)) end string.gsub('a', 'a', function() f(n - 1) end) end f(190)
    reply: "-ERR user_script:1: Found too many nested data structures (7999) at character 7999 script: on @user_script:1."
  - script: |-
      return cmsgpack.unpack(('\145'):rep(1e5))
    reply: "-ERR user_script:1: stack overflow (in function mp_decode_to_lua_array) script: on @user_script:1."
  - script: |-
      local function f() return (string.gsub('a', 'a', f)) end return f()
    reply: "-ERR C stack overflow script: on @user_script:1."
  - script: |-
      local function f() return coroutine.wrap(f)() end return select(2, pcall(f)):sub(-16)
    reply: "$16 C stack overflow"
  - script: |-
      return select(2, loadstring(('return function() '):rep(300))):match('chunk has.*')
    reply: "$32 chunk has too many syntax levels"
  - script: |-
      return #('a'):rep(5000):match(('a?'):rep(5000))
    reply: ":5000"

the sandbox:
  - script: |-
      leak = 1
    reply: "-ERR user_script:1: Attempt to modify a readonly table script: on @user_script:1."
  - script: |-
      string.format = nil
    reply: "-ERR user_script:1: Attempt to modify a readonly table script: on @user_script:1."
  - script: |-
      redis.call = nil
    reply: "-ERR user_script:1: Attempt to modify a readonly table script: on @user_script:1."
  - script: |-
      rawset(math, 'leak', 1)
    reply: "-ERR Attempt to modify a readonly table script: on @user_script:1."
  - script: |-
      getmetatable(_G).__index = nil
    reply: "-ERR user_script:1: Attempt to modify a readonly table script: on @user_script:1."
  - script: |-
      return loadstring('return ("%d"):format(2^40)')()
    reply: "$13 1099511627776"
  - script: |-
      return type(loadstring(string.dump(function() end)))
    reply: "$3 nil"
