-- The sandbox in which scripts and functions run. It provides Redis 7.0's globals, os.clock and Valkey's
-- `server`, and no access to anything else.
--
-- Lua 5.1 has no read-only tables. Scripts therefore get a userdata proxy for each shared table (redis,
-- string, ...), which forwards reads and which no Lua function can write to. Lua functions that stand in for
-- C functions raise errors in the same way, with the caller's position.
--
-- `host` holds the Python callbacks, and `libraries` holds cjson, cmsgpack, struct and bit. `native` holds
-- the fast paths in C: a check that is added here is also needed in native_sandbox.pyx. Every HOOK_STEPS
-- instructions, host.tick() decides whether the script may continue.

local host, libraries, native, HOOK_STEPS = ...

local assert, collectgarbage, error, getmetatable, ipairs, next, pairs, pcall, rawget, rawset, select =
  assert, collectgarbage, error, getmetatable, ipairs, next, pairs, pcall, rawget, rawset, select
local load, loadstring, newproxy, setfenv, setmetatable, tonumber, tostring, type, unpack, xpcall =
  load, loadstring, newproxy, setfenv, setmetatable, tonumber, tostring, type, unpack, xpcall
local find, gsub, byte, len, rep, concat = string.find, string.gsub, string.byte, string.len, string.rep, table.concat
local floor, getinfo, sethook = math.floor, debug.getinfo, debug.sethook
local create, resume = coroutine.create, coroutine.resume
local host_clock, tick = host.clock, host.tick
local accelerate, entry_level = native.accelerate, native.entry_level

local READ_ONLY = 'Attempt to modify a readonly table'
local UNPACKED_MAX = 7998
local PATTERN_BYTES_MAX = 4000
local TEXT_BYTES_MAX = 536870912
local INSERTED_BELOW_MAX = 10000
local INT_END = 2147483648 -- numbers from here up, or below its negative, overflow a C int

-- Read-only proxies for shared tables

local proxied = setmetatable({}, {__mode = 'k'})

local function refuse()
  error(READ_ONLY, 2)
end

local function make_proxy(t)
  local proxy = newproxy(true)
  local meta = getmetatable(proxy)
  meta.__index, meta.__newindex, meta.__metatable = t, refuse, false
  meta.__len = function() return #t end
  meta.__tostring = function() return tostring(t) end
  proxied[proxy] = t
  return proxy
end

-- Returns the arguments, replacing a proxy in first position with the table behind it.
local function unwrap(...)
  local t = proxied[(...)]
  if t then return t, select(2, ...) end
  return ...
end

local function missing(_, name)
  error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
end

-- Lua's virtual machine gives these errors no position if they occur in a C function.
local function is_from_vm(reason)
  return find(reason, '^invalid key to ') or find(reason, '^table index is ') or find(reason, '^attempt to compare ')
end

-- Returns the results of a pcall'ed C function, or re-raises its error. A "bad argument" error is rewritten
-- to use the name by which the script called the function, which pcall hides.

local function passed(good, ...)
  if good then return ... end
  local reason = ...
  if type(reason) == 'string' then
    reason = gsub(reason, '^%[C%]:%d+: ', '') -- strip a position inside one of our wrappers
    if not find(reason, '^[^\n]-:%d+: ') and not is_from_vm(reason) then
      local entry = entry_level(2)
      local called = getinfo(entry, 'n')
      error(gsub(reason, "^bad argument #(%d+) to '[^']*'", function(number)
        if called.namewhat == 'method' then number = number - 1 end
        local name = "'" .. (called.name or '?') .. "'"
        return number == 0 and 'calling ' .. name .. ' on bad self' or 'bad argument #' .. number .. ' to ' .. name
      end), entry + 1)
    end
  end
  error(reason, 0)
end

local function guarded(f, check)
  return function(...)
    if check then check(...) end
    return passed(pcall(f, ...))
  end
end

local function check_writable(t)
  if proxied[t] then error(READ_ONLY, 0) end
end

-- Lua matches patterns recursively in C, so a very long one would overflow the stack.
local function short_pattern(_, pattern)
  if type(pattern) == 'string' and #pattern > PATTERN_BYTES_MAX then
    error('pattern too complex', entry_level(2) + 1)
  end
end

local strings, tables, maths = {}, {}, {}
for name, f in next, string do strings[name] = f end
for name, f in next, table do tables[name] = f end
for name, f in next, math do maths[name] = f end

for _, name in ipairs({'find', 'match', 'gmatch', 'gfind', 'gsub'}) do
  strings[name] = guarded(strings[name], short_pattern)
end
strings.rep = guarded(function(...)
  local text, count = ...
  local length, copies = (type(text) == 'string' or type(text) == 'number') and #tostring(text), tonumber(count)
  if not length or not copies then return rep(...) end
  if length == 0 or not (copies >= 1) then return '' end
  if copies * length > TEXT_BYTES_MAX then error('resulting string too large', 0) end
  return rep(text, copies)
end)

-- table.insert shifts every element after the position, so a position far below 1 would take hours.
local insert = table.insert
function tables.insert(...)
  local t, position = ...
  local count = select('#', ...)
  if count == 2 and type(t) == 'table' then return insert(...) end
  if proxied[t] then error(READ_ONLY, 0) end
  position = count == 3 and tonumber(position)
  if position and not (position > -INSERTED_BELOW_MAX and position < INT_END) then
    passed(false, 'position out of bounds')
  end
  return passed(pcall(insert, ...))
end
for _, name in ipairs({'remove', 'sort', 'setn'}) do
  local f = tables[name]
  tables[name] = function(...)
    if proxied[(...)] then error(READ_ONLY, 0) end
    return passed(pcall(f, ...))
  end
end
accelerate(strings, 'string', PATTERN_BYTES_MAX, TEXT_BYTES_MAX)
accelerate(tables, 'table')

-- math.random: the drand48 sequence, starting from the state of an unseeded C program

local random_state = {0x1234AB * 16777216 + 0xCD330E} -- 48 bits, in a table that the fast paths share

local function seed(number)
  number = number % 4294967296
  random_state[1] = (number == number and number or 0) * 65536 + 0x330E
end

local function draw()
  -- The halves have 24 bits each, so that their products fit exactly in a double.
  local low, high = random_state[1] % 16777216, floor(random_state[1] / 16777216)
  local product = low * 0xECE66D + 0xB
  high = (high * 0xECE66D + low * 0x5DE + floor(product / 16777216)) % 16777216
  low = product % 16777216
  random_state[1] = high * 16777216 + low
  return (high * 128 + floor(low / 131072)) % 2147483647 / 2147483647
end

local checked_random = maths.random
maths.random = function(...)
  if select('#', ...) == 0 then return draw() end
  passed(pcall(checked_random, ...))
  local first, last = ...
  if not last then first, last = 1, first end
  first, last = maths.modf(first), maths.modf(last)
  return floor(draw() * (last - first + 1)) + first
end
maths.randomseed = function(...)
  passed(pcall(maths.floor, ...))
  seed(maths.modf((...)))
end
accelerate(maths, 'math', random_state)

-- Errors: a failed redis.call raises a table, which pcall converts to its message

-- Returns the "source:line: " prefix for an error at the given stack level. A wrapper and the C functions
-- that it calls count as one level, as they are a single C function in Redis.
local function position(level)
  local at, of_c = entry_level(2) + 1, 0
  repeat
    local info = getinfo(at, 'Sl')
    if not info then return '' end
    if info.what == 'C' then
      of_c = of_c + 1
    elseif find(info.source, '=[C]', 1, true) then
      at, level, of_c = entry_level(at), level - 1, 0
    else
      level, of_c = level - of_c - 1, 0
      if level == 0 then return info.short_src .. ':' .. info.currentline .. ': ' end
    end
    at = at + 1
  until level <= 0
  return ''
end

local function fail(...)
  local reason, level = ...
  level = tonumber(level == nil and 1 or level)
  if not level then passed(pcall(error, ...)) end -- raises Lua's own "bad argument" error
  if (type(reason) == 'string' or type(reason) == 'number') and level >= 1 then
    reason = position(floor(level)) .. reason
  end
  error(reason, 0)
end

-- Hides a Python exception, which is the only userdata besides the proxies and cjson.null.
local null = libraries.cjson.null
local function internal(reason)
  return type(reason) == 'userdata' and not proxied[reason] and reason ~= null and 'ERR internal error' or reason
end

local function caught(good, ...)
  if good then return good, ... end
  local reason = ...
  if type(reason) == 'table' then
    local text = reason.err
    if type(text) == 'string' or type(text) == 'number' then return false, text end
  end
  return false, internal(reason)
end

-- Converts an error to a table, and adds the source and line of the script's innermost function.
local function located(reason)
  local level, info = 2, nil
  repeat
    info = getinfo(level, 'Sl')
    level = level + 1
  until not info or not find(info.source, '=[C]', 1, true)
  if type(reason) ~= 'table' then reason = {err = 'ERR ' .. tostring(internal(reason))} end
  if info then
    rawset(reason, 'source', info.source)
    rawset(reason, 'line', info.currentline)
  end
  return reason
end

-- Time slices and SCRIPT KILL

local killed = {false} -- the error that stops the script, in a table that bridge.pyx shares
local wrappers = {} -- our functions that wrap the script; an error raised in them would reach Python

local function hook()
  local reason = killed[1] or tick()
  if reason and not wrappers[getinfo(2, 'f').func] then
    -- Raise the error at every instruction from now on, or the script could catch it with pcall and continue.
    killed[1] = reason
    sethook(hook, '', 1)
    error({err = reason}, 0)
  end
end

native.hook = hook

-- Each coroutine has its own instruction counter, so many short ones would never trigger the hook. Creating
-- coroutines therefore triggers it too.
local threads = 0
local function hooked(f)
  local thread = create(f)
  sethook(thread, hook, '', killed[1] and 1 or HOOK_STEPS)
  threads = threads + 1
  if threads % 16 == 0 then hook() end
  return thread
end

-- The redis library

local function raised(reason, ...)
  if reason then error({err = reason}, 0) end
  return ...
end

local REDIS = {
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
}

local function error_table(reason, was_counted)
  return {err = reason, ignore_error_stats_update = was_counted}
end

REDIS.call = host.new_caller(function(...) error(error_table(...), 0) end)
REDIS.pcall = host.new_caller(error_table)

function REDIS.acl_check_cmd(...) return raised(host.may_call(...)) end
function REDIS.log(...) return raised(host.log(tonumber((...)), select(2, ...))) end

function REDIS.sha1hex(...)
  if select('#', ...) ~= 1 then error({err = 'ERR wrong number of arguments'}, 0) end
  local text = ...
  return host.sha1hex((type(text) == 'string' or type(text) == 'number') and tostring(text) or '')
end

function REDIS.setresp(...)
  if select('#', ...) ~= 1 then error({err = 'ERR redis.setresp() requires one argument.'}, 0) end
  return raised(host.set_protocol(tonumber((...))))
end

function REDIS.set_repl(...)
  if select('#', ...) ~= 1 then error({err = 'ERR redis.set_repl() requires two arguments.'}, 0) end
  return raised(host.set_replication(tonumber((...))))
end

local function text_reply(field, finish)
  return function(...)
    local text = ...
    if select('#', ...) ~= 1 or type(text) ~= 'string' then
      return {err = 'ERR wrong number or type of arguments'}
    end
    return {[field] = finish(text)}
  end
end

REDIS.status_reply = text_reply('ok', function(text) return text end)
REDIS.error_reply = text_reply('err', function(text)
  text = gsub(text, '%z.*', '') -- a C string ends at NUL
  if byte(text) == 45 then text = text:sub(2) end -- strip RESP's leading minus
  text = gsub(text, '[\r\n]+$', '')
  if not find(text, ' ', 1, true) then text = 'ERR ' .. text end
  return (gsub(text, '^([^ ]* )[\r\n]+', '%1'))
end)
accelerate(REDIS, 'redis')

-- Globals

local OS = {clock = function() return host_clock() end}
accelerate(OS, 'os')

local array_metatable = native.array_metatable
local array_proxy = make_proxy(array_metatable)

local function globals(redis)
  local G = {_VERSION = _VERSION, redis = make_proxy(redis)}
  G.server = G.redis
  G.os = make_proxy(OS)
  for name, library in next, libraries do G[name] = make_proxy(library) end
  G.string, G.table, G.math = make_proxy(strings), make_proxy(tables), make_proxy(maths)
  G.assert, G.error, G.gcinfo, G.rawequal, G.select, G.tonumber, G.tostring =
    assert, fail, gcinfo, rawequal, select, tonumber, tostring
  local environment = setmetatable({}, {__index = G, __newindex = refuse})
  setmetatable(G, {__index = missing})
  local text_meta = make_proxy({__index = G.string})
  G._G = make_proxy(G)
  local globals_meta = make_proxy({__index = missing})

  function G.type(...)
    local value = ...
    if value == nil then return passed(pcall(type, ...)) end
    return proxied[value] and 'table' or type(value)
  end
  function G.pairs(...)
    local t = ...
    if type(t) == 'table' then return pairs(t) end
    if not proxied[t] then return passed(pcall(pairs, ...)) end
    return G.next, t, nil
  end
  G.next = guarded(function(...) return next(unwrap(...)) end)
  function G.ipairs(...)
    local t = ...
    if type(t) == 'table' then return ipairs(t) end
    return passed(pcall(ipairs, unwrap(...)))
  end
  G.rawget = guarded(function(...) return rawget(unwrap(...)) end)
  G.rawset = guarded(rawset, check_writable)
  G.setmetatable = guarded(function(...)
    local t, meta = ...
    if meta == array_proxy then return setmetatable(t, array_metatable) end
    return setmetatable(...)
  end, check_writable)
  G.getmetatable = guarded(function(...)
    local value = ...
    if value == G._G then return globals_meta end
    if type(value) == 'string' then return text_meta end
    local meta = not proxied[value] and getmetatable(...) or nil
    return meta == array_metatable and array_proxy or meta
  end)

  -- Reject ranges whose size would overflow in C and crash the process.
  function G.unpack(...)
    local t, first, last = ...
    if type(t) == 'table' then
      first, last = tonumber(first) or 1, tonumber(last) or #t
      if not (last - first < UNPACKED_MAX and first < INT_END and last >= -INT_END) then
        error('too many results to unpack', entry_level(1) + 1)
      end
    end
    return passed(pcall(unpack, ...))
  end

  function G.pcall(...)
    if select('#', ...) == 0 then return pcall(true) end -- Redis then tries to call its own result, true
    return caught(pcall(...))
  end
  -- The handler runs after the stack has unwound. Inside a real error handler, the hook could not stop an
  -- infinite loop.
  function G.xpcall(...)
    if select('#', ...) < 2 then passed(pcall(xpcall, ...)) end
    local f, handler = ...
    local function handled(good, ...)
      if good then return good, ... end
      local _, result = pcall(handler, internal((...)))
      return false, result
    end
    return handled(pcall(f))
  end

  -- Reject bytecode: Lua does not verify it, so it could escape the sandbox.
  function G.loadstring(...)
    local text, name = ...
    if type(text) ~= 'string' then
      passed(pcall(len, ...))
      text = tostring(text)
    end
    if byte(text) == 27 then return nil, 'attempt to load chunk with wrong mode' end
    if #text > TEXT_BYTES_MAX then return nil, 'chunk too large' end -- the parser uses int lengths
    local f, reason = loadstring(text, name or text)
    if not f then return nil, reason end
    return setfenv(f, environment)
  end
  function G.load(...)
    local read, name = ...
    if type(read) ~= 'function' then passed(pcall(load, ...)) end
    local parts = {}
    while true do
      local part = read()
      if part == nil or part == '' then return G.loadstring(concat(parts), name or '=(load)') end
      if type(part) ~= 'string' then return nil, 'reader function must return a string' end
      parts[#parts + 1] = part
    end
  end

  local collectors = {stop = true, restart = true, collect = true, step = true, setpause = true, setstepmul = true}
  G.collectgarbage = guarded(function(option)
    return collectors[option or 'collect'] and 0 or collectgarbage(option)
  end)

  local function resumed(good, ...)
    if good then return good, ... end
    return false, internal((...))
  end
  local function going(good, ...)
    if good then return ... end
    error(internal((...)), 3)
  end
  local function wrapped(f)
    local thread = hooked(f)
    return function(...) return going(resume(thread, ...)) end
  end
  local coroutines = {
    create = function(...) return passed(pcall(hooked, ...)) end,
    resume = function(...) return resumed(passed(pcall(resume, ...))) end,
    running = coroutine.running, status = coroutine.status, yield = coroutine.yield,
    wrap = function(...) return passed(pcall(wrapped, ...)) end,
  }
  G.coroutine = make_proxy(coroutines)
  accelerate(coroutines, 'coroutine', internal, hooked, wrapped)
  accelerate(G, '_G', internal, proxied, array_metatable, UNPACKED_MAX, (pairs(G)), (ipairs(G)))
  return G, environment
end

local script_redis, function_redis, library_redis = {}, {}, {}
for name, value in next, REDIS do
  script_redis[name], function_redis[name] = value, value
  if find(name, '^LOG_') or name == 'log' then library_redis[name] = value end
end
function script_redis.replicate_commands() return true end
function script_redis.breakpoint() return false end
function script_redis.debug() end

local SCRIPT, SCRIPT_ENVIRONMENT = globals(script_redis)
local FUNCTION, FUNCTION_ENVIRONMENT = globals(function_redis)

getmetatable('').__index = strings

-- Entry points for Python

-- Sets the globals of a compiled chunk. Libraries and scripts have separate environments.
local function adopt(f, is_library)
  return setfenv(f, is_library and FUNCTION_ENVIRONMENT or SCRIPT_ENVIRONMENT)
end

-- Converts a result for Python. Scalars are unchanged, and a table becomes its reply type and its content.
local function inspect_value(value)
  local t = proxied[value] or value
  if type(t) ~= 'table' then
    if type(t) == 'userdata' or type(t) == 'function' or type(t) == 'thread' then return nil end
    return t
  end
  local field = rawget(t, 'err')
  if type(field) == 'string' then return 'error', field, rawget(t, 'ignore_error_stats_update') end
  field = rawget(t, 'ok')
  if type(field) == 'string' then return 'status', field end
  field = rawget(t, 'double')
  if type(field) == 'number' then return 'double', field, 1 / field < 0 end -- Python gets -0 as the integer 0
  field = rawget(t, 'big_number')
  if type(field) == 'string' then return 'big_number', field end
  field = rawget(t, 'verbatim_string')
  if type(field) == 'table' then
    local text, format = rawget(field, 'string'), rawget(field, 'format')
    if type(text) == 'string' and type(format) == 'string' then return 'verbatim', text, format end
  end
  field = rawget(t, 'map')
  field = proxied[field] or field
  if type(field) == 'table' then
    local pairs_of = {}
    for key, item in next, field do
      pairs_of[#pairs_of + 1] = key
      pairs_of[#pairs_of + 1] = item
    end
    return 'map', pairs_of, #pairs_of
  end
  field = rawget(t, 'set')
  field = proxied[field] or field
  if type(field) == 'table' then
    local members = {}
    for key in next, field do members[#members + 1] = key end
    return 'set', members, #members
  end
  local count = 0
  while rawget(t, count + 1) ~= nil do count = count + 1 end
  if count < UNPACKED_MAX then return 'list', nil, unpack(t, 1, count) end
  return 'list', t, count
end

local function table_slice(t, first, last)
  return unpack(t, first, last)
end

local function error_text(reason)
  return reason.err
end

-- Takes the results of the xpcall that ran a script, and returns them after it has undone a kill.
local function settled(good, value)
  if not good and type(value) == 'table' and rawget(value, 'err') == nil then
    -- The error may inherit its text through __index. That runs here, where the hook can still stop it.
    local has_text, text = pcall(error_text, value)
    text = has_text and text or killed[1] or nil
    value = {err = text, source = rawget(value, 'source'), line = rawget(value, 'line')}
  end
  if killed[1] then
    killed[1] = false
    sethook(hook, '', HOOK_STEPS)
  end
  return good, value
end

local function ended(good, value)
  if good then return inspect_value(value) end
  if type(value) ~= 'table' then value = {err = 'ERR ' .. value} end -- Lua ran out of memory or stack
  -- Use raw access only: the script has ended, so none of its metamethods may run.
  local reason = rawget(value, 'err')
  local text = (type(reason) == 'string' or type(reason) == 'number') and tostring(reason) or 'ERR unknown error'
  return 'raised', text, rawget(value, 'source'), rawget(value, 'line'), rawget(value, 'ignore_error_stats_update')
end

-- The scripts and functions by number. Python's references keep them alive.
local numbered = setmetatable({}, {__mode = 'v'})

-- xpcall passes no arguments, and a closure for each call would cost four allocations.
local next_function, next_keys, next_arguments
local function call_next()
  local f, keys, arguments = next_function, next_keys, next_arguments
  next_function, next_keys, next_arguments = nil, nil, nil
  return f(keys, arguments)
end

-- Runs a script or function. Returns whether it succeeded, and its result or error. A change here is also
-- needed in enter() of bridge.pyx.
local function run(number, is_function, keys, arguments)
  local f = numbered[number]
  if is_function then
    f, next_function, next_keys, next_arguments = call_next, f, keys, arguments
  else
    SCRIPT.KEYS, SCRIPT.ARGV = keys, arguments
  end
  return settled(xpcall(f, located))
end

local function run_and_inspect(...)
  return ended(run(...))
end

-- The compiled build has run() in C, which needs these.
local function for_run()
  return numbered, SCRIPT, 'KEYS', 'ARGV', located, settled, killed
end

-- If it cannot convert the results, it leaves them here for Python.
local outcome = {false, false}

local function take_outcome()
  local value = outcome[2]
  outcome[2] = false
  return ended(outcome[1], value)
end

local function too_late()
  return 'ERR redis.register_function can only be called on FUNCTION LOAD command'
end

-- Runs a library's top-level code, which can use little more than redis.register_function and redis.log.
local function load_library(f, register)
  local redis = {}
  for name, value in next, library_redis do redis[name] = value end
  function redis.register_function(...)
    local first, second = ...
    return raised(register(select('#', ...), proxied[first] or first, proxied[second] or second))
  end
  local api = make_proxy(setmetatable(redis, {__index = missing}))
  local loading = setmetatable({redis = api, server = api}, {__index = missing})
  local meta = getmetatable(FUNCTION_ENVIRONMENT)
  meta.__index = loading
  local kind, reason = ended(settled(xpcall(f, located)))
  meta.__index, register = FUNCTION, too_late
  return kind == 'raised' and reason or nil
end

for _, f in ipairs({
  adopt, run, run_and_inspect, take_outcome, load_library, table_slice, inspect_value, settled, ended, located,
  internal, make_proxy,
}) do
  wrappers[f] = true
end
sethook(hook, '', HOOK_STEPS)

-- Scripts cannot reach the real globals. Clear them anyway, as defence in depth.
local real = _G
for name in next, real do real[name] = nil end

return {
  adopt = adopt, collectgarbage = collectgarbage, inspect_value = inspect_value, load_library = load_library,
  numbered = numbered, outcome = outcome, for_run = for_run, run_and_inspect = run_and_inspect,
  redis_tables = {script_redis, function_redis, library_redis}, table_slice = table_slice,
  take_outcome = take_outcome,
}
