--- The `s` of a simulated spec. Its methods are described in lua/holt/types/sim.lua.
-- @module holt.test.sim.scenario
local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local changes = require("holt.test.sim.changes")
local defaults = require("holt.util.defaults")
local deploys = require("holt.test.sim.changes.deploys")
local dice = require("holt.test.sim.dice")
local errors = require("holt.errors")
local faults = require("holt.test.sim.faults")
local history = require("holt.test.sim.history")
local json = require("holt.json")
local links = require("holt.test.links")
local lists = require("holt.util.lists")
local operator = require("holt.test.sim.changes.operator")
local options = require("holt.util.options")
local parcel = require("holt.test.sim.parcel")
local program = require("holt.test.program")
local revisions = require("holt.test.sim.revisions")
local runs = require("holt.test.sim.run")
local settings = require("holt.test.sim.settings")
local traces = require("holt.test.traces")
local waiting = require("holt.test.waiting")

local M = {}

local CLOCK_MAX = 1e10 -- seconds: about 300 years
local PATIENCE = 120 -- seconds for an eval, or a condition without a time of its own

-- A virtual clock gives the same result on every machine; real processes obey HOLT_TEST_TIMEOUT.
local function patience(run)
  return run.settings.is_real and math.max(PATIENCE, math.ceil(waiting.timeout)) or PATIENCE
end

-- Each gets the run in place of `s`.
local methods = {}

local refuse = waiting.fail

local function is_between(value, min, max)
  return type(value) == "number" and value >= min and value <= max
end

local function microseconds(seconds)
  if not is_between(seconds, 0, 1e9) then
    refuse("expected a number of seconds, got %s", tostring(seconds))
  end
  return math.floor(seconds * 1e6 + 0.5)
end

local function after(run, seconds)
  return run.machines.now + microseconds(seconds)
end

-- The option `timeout` in microseconds, or nil.
local function limit_of(seconds)
  return seconds and microseconds(seconds)
end

local function node_of(run, name)
  run:begin()
  if name == runs.OUTSIDE and not run.nodes[name] then
    run:start_outside()
  end
  return run.nodes[name] or refuse("there is no node '%s'; there are: %s", tostring(name), table.concat(run.scenario.nodes, ", "))
end

-- --- Time ---------------------------------------------------------------------------------------------------------

function methods.now(run)
  return run.machines.now / 1e6
end

function methods.run(run, seconds)
  run:wait(after(run, seconds))
end

function methods.at(run, time, f)
  if not callable.is(f) then
    refuse("s:at takes a time and a function, got %s", type(f))
  end
  run.errands = run.errands + 1
  run:spawn(microseconds(time), function()
    f(run.scenario)
    run.errands = run.errands - 1
  end)
end

function methods.random(run, ...)
  return run.random(...)
end

function methods.note(run, text, ...)
  run:tell(select("#", ...) > 0 and text:format(...) or tostring(text))
end

-- --- Code in nodes ------------------------------------------------------------------------------------------------

local function request(code, ...)
  if type(code) ~= "function" and type(code) ~= "string" then
    refuse("expected a function or Lua source for the node, got %s", type(code))
  end
  local ok, bytes = pcall(parcel.to_node, ...)
  return ok and bytes or refuse("%s", errors.text(bytes))
end

local function returned(node, ok, ...)
  if not ok then
    error(("in %s: %s"):format(node.name, ...), 0)
  end
  return ...
end

local function unreachable(node, what)
  return errors.fail("unreachable", ("%s %s"):format(node.name, what or "is " .. node.state))
end

-- From a predicate. Reads wait while a member has no state yet: such a node is left out, as one that is down.
local function peeked(run, node, code, ok, ...)
  if ok == nil then
    return unreachable(node, "is stopping, and has closed")
  end
  local has_waited = not ok and (...):find("[cannot_block]", 1, true)
  local place = type(code) == "string" and code or debug.getinfo(code, "S").linedefined
  run.looks[place] = run.looks[place] or not has_waited
  if has_waited then
    run.checking.has_waited = true
    return unreachable(node, "would have to wait, which a predicate cannot do")
  end
  return returned(node, ok, ...)
end

function methods.go(run, name, code, ...)
  local node = node_of(run, name)
  if node.state == "down" then
    return unreachable(node)
  end
  run.evals = run.evals + 1
  run.machines:send(node.name, request(code, revisions.eval_kind(run, node), run.evals, code, ...))
  return true
end

local function eval_within(run, seconds, name, code, ...)
  local node = node_of(run, name)
  if run.checking and node.state == "running" then
    return peeked(run, node, code, parcel.open(run.machines:ask(node.name, request(code, "peek", code, ...))))
  elseif run.checking or node.state == "down" then
    return unreachable(node)
  end
  local starts, values = node.starts, table.pack(...)
  local result = run:ask(node, microseconds(seconds), function(id)
    return request(code, revisions.eval_kind(run, node), id, code, table.unpack(values, 1, values.n))
  end)
  if result then
    return returned(node, table.unpack(result, 1, result.n))
  elseif node.state ~= "down" and node.starts == starts then
    refuse("%s, which is %s, has not returned from s:eval within %g s; to start code without waiting for it, use s:go",
      node.name, node.state, seconds)
  end
  return unreachable(node, "has ended before it answered")
end

function methods.eval(run, ...)
  return eval_within(run, patience(run), ...)
end

local function each_within(run, seconds, code, ...)
  local results, peek = {}, run.checking and request(code, "peek", code, ...)
  run:begin()
  for _, node in ipairs(run.settings.changes[1] and lists.joined(run.nodes) or run.nodes) do -- a change may remove a node meanwhile
    if node.state == "running" and peek then
      results[node.name] = peeked(run, node, code, parcel.open(run.machines:ask(node.name, peek)))
    elseif node.state == "running" then
      results[node.name] = eval_within(run, seconds, node.name, code, ...)
    end
  end
  return setmetatable(results, run.in_order)
end

function methods.each(run, ...)
  return each_within(run, patience(run), ...)
end

function methods.count(run, ...)
  local count = 0
  for _, value in next, methods.each(run, ...) do
    count = count + (value and 1 or 0)
  end
  return count
end

function methods.output(run, name)
  local node = node_of(run, name)
  if node.output[2] then
    node.output = { table.concat(node.output) }
  end
  return node.output[1] or ""
end

function methods.state(run, name)
  local node = node_of(run, name)
  return node.state, node.code
end

function methods.address(run, name)
  return run.machines:address(node_of(run, name).name)
end

-- --- Checks -------------------------------------------------------------------------------------------------------

local function add_check(run, name, predicate, within)
  if type(name) ~= "string" or not callable.is(predicate) then
    refuse("a check takes a name and a function, got %s and %s", type(name), type(predicate))
  end
  table.insert(run.checks, { name = name, predicate = predicate, within = within, since = run.machines.now,
    due = within and after(run, within) })
  return run.checks[#run.checks]
end

function methods.always(run, name, predicate)
  add_check(run, name, predicate)
end

function methods.eventually(run, name, predicate, within)
  add_check(run, name, predicate, arguments.unwrap_timeout("s:eventually", within) or patience(run))
end

function methods.wait_until(run, name, predicate, within)
  local check = add_check(run, name, predicate, arguments.unwrap_timeout("s:wait_until", within) or patience(run))
  run:wait(math.maxinteger, function() return check.value end)
  return check.value
end

function methods.wait_output(run, name, pattern, given)
  local timeout, since_restart = program.output_options("s:wait_output", given)
  local skipped = since_restart and node_of(run, name).earlier_bytes or 0
  local searched, hint
  return methods.wait_until(run, ("%s prints %s"):format(name, pattern), function()
    local text = methods.output(run, name)
    if text == searched then
      return nil, hint
    end
    searched = text
    local found = text:sub(skipped + 1):match(pattern)
    if not found and skipped > 0 and text:match(pattern) then
      hint = program.PRINTED_EARLIER
    end
    return found, hint
  end, timeout)
end

function methods.ready(run, given)
  local timeout = arguments.trailing_timeout("s:ready", given) or patience(run) - 10
  each_within(run, timeout + 10, "if node then assert(node:ready(...)) node:flush() end", timeout)
end

function methods.history(run, name, given)
  given = options.check("s:history", given, { reads = { "string", values = { "linearizable", "all" } } })
  if type(name) ~= "string" then
    refuse("s:history takes the name of a map, record or queue, got %s", type(name))
  elseif not run.histories[name] then
    if run.has_begun then
      refuse("it is too late to record the whole history of '%s'; call s:history before the nodes run", name)
    end
    run.histories[name] = history.new(name, given.reads or "linearizable", run.ledger)
    table.insert(run.histories, run.histories[name])
  end
  return run.histories[name]
end

function methods.trace(run)
  if run.has_begun and not run.spans then
    refuse("the nodes would record no spans; call s:trace before they run")
  end
  run.spans = run.spans or {}
  local function wait(check, timeout)
    run:wait(after(run, timeout or patience(run)), check)
    return check()
  end
  return traces.new({ read = function() return run.spans end, wait = wait })
end

-- --- The outside --------------------------------------------------------------------------------------------------

function methods.stand_in(run, url, f)
  if run.has_begun then
    refuse("the nodes would miss the fake for %s; call s:stand_in before they run", tostring(url))
  end
  return require("holt.test.sim.outside.service").new(run, url, f)
end

local function send_request(url, given)
  local response, err = require("holt").http.request(url, given)
  return response, err
end

local Response = { __index = { json = function(self) return json.decode(self.body) end } }

function methods.request(run, name, path, given)
  local node, port, rest = node_of(run, name), tostring(path):match("^(:?%d*)(/.*)$")
  if not port or type(given) == "table" and given.stream then
    refuse('s:request takes a node, a path such as "/orders" or ":8080/orders", and options of holt.http.request except stream')
  end
  run:wait(math.maxinteger, function() return not node.is_starting end)
  for _, url in ipairs(node.urls or {}) do
    if port == "" or url:match(":%d+$") == port then
      local response, err = methods.eval(run, runs.OUTSIDE, send_request, url .. rest, given)
      return response and setmetatable(response, Response), err
    end
  end
  return errors.fail("connection_refused", ("%s has not opened an HTTP server%s"):format(node.name, port ~= "" and " at " .. port or ""))
end

-- --- The network --------------------------------------------------------------------------------------------------

local function names_of(run, what)
  local names = {}
  run:begin()
  options.warn_of_hole("nodes", what)
  for i, one in ipairs(type(what) == "table" and not what.name and what or { what }) do
    local name = type(one) == "table" and one.name or one
    names[i] = type(name) == "string" and run.stand_ins[name] and name or node_of(run, name).name
  end
  return names
end

-- Without the second, all the others; without both, all.
local function sides(run, a, b)
  local from = names_of(run, a or run.scenario.nodes)
  local others = lists.filter(run.scenario.nodes, function(name) return not lists.find(from, name) end)
  others.is_rest, from.is_rest = true, not (a or b) or nil
  return from, b and names_of(run, b) or a and others or from
end

local CUT = { one_way = { "boolean" } }

local function is_cut_options(value)
  return type(value) == "table" and value.one_way ~= nil
end

function methods.cut(run, a, b, given)
  if is_cut_options(a) and not a[1] then
    return methods.cut(run, nil, nil, a)
  elseif is_cut_options(b) and not b[1] then
    return methods.cut(run, a, nil, b)
  end
  given = options.check_trailing("s:cut", given, CUT)
  local from, to = sides(run, a, b)
  if not given.one_way then
    faults.cut(run, from, to, true, "spec")
  elseif a or b then
    faults.cut_one_way(run, from, to)
  else
    refuse('s:cut: one_way needs a direction; name the sender, the receiver or both: s:cut("n1", "n2", { one_way = true })')
  end
end

function methods.heal(run, a, b)
  local from, to = sides(run, a, b)
  faults.cut(run, from, to, false, "spec")
end

function methods.delay(run, seconds, a, b)
  seconds = microseconds(seconds) / 1e6
  local from, to = sides(run, a, b)
  faults.delay(run, from, to, seconds, "spec")
end

function methods.throttle(run, rate, a, b, ...)
  rate = links.rate(rate)
  local from, to = sides(run, a, b)
  if ... ~= nil then
    refuse("s:throttle takes a rate and the two ends of a link; give several nodes at one end as a list")
  elseif run.stand_ins[from[1]] or run.stand_ins[to[1]] then
    refuse("s:throttle: a link to a fake cannot be throttled; s:delay makes it slow")
  elseif b and #from == 1 and #to == 1 and from[1] == to[1] then
    refuse("s:throttle: '%s' has no link to itself; name two nodes, or use s:throttle_uplink", from[1])
  end
  faults.throttle(run, from, to, rate, "spec")
end

function methods.throttle_uplink(run, rate, a, ...)
  rate = links.rate(rate)
  if ... ~= nil then
    refuse("s:throttle_uplink takes a rate and one node; give several nodes as a list")
  end
  faults.throttle_uplink(run, names_of(run, a or run.scenario.nodes), rate)
end

function methods.bytes(run, a, b)
  local sum, from, to = 0, sides(run, a, b)
  for _, sender in ipairs(from) do
    for _, receiver in ipairs(to) do
      sum = sum + (sender ~= receiver and run.machines:bytes(sender, receiver) or 0)
    end
  end
  return sum
end

function methods.drop(run, a, b)
  faults.drop(run, sides(run, a, b))
end

function methods.calm(run, given)
  local timeout = arguments.trailing_timeout("s:calm", given)
  run.is_calm = true
  run:wait(timeout and after(run, timeout) or math.maxinteger, function() return run.striking == 0 end)
  if timeout and run.striking > 0 then
    refuse("s:calm: a random fault or change has not ended within %g s", timeout)
  end
end

-- --- Processes ----------------------------------------------------------------------------------------------------

local function take_over(run, name)
  local node = node_of(run, name)
  node.fault = nil
  return node
end

-- `s:wait_output` skips the output from before this restart. A random fault's restart skips none, since the scenario cannot foresee it.
local function start_again(run, node)
  node.earlier_bytes = #methods.output(run, node.name)
  faults.restart(run, node)
end

function methods.crash(run, name)
  faults.crash(run, take_over(run, name))
end

function methods.stop(run, name, given)
  local timeout = arguments.trailing_timeout("s:stop", given)
  faults.stop(run, take_over(run, name), false, limit_of(timeout))
end

function methods.restart(run, name, given)
  local node = take_over(run, name)
  given = options.check("s:restart", given, { args = { "list" }, timeout = { "seconds" } })
  node.args = given.args or node.args
  faults.stop(run, node, false, limit_of(given.timeout))
  if node.state == "down" then
    start_again(run, node)
  end
end

function methods.reload(run, name, given)
  given = options.check("s:reload", given, { script = { "string" }, fail = { "boolean" }, force = { "boolean" }, timeout = { "seconds" } })
  local node = node_of(run, name)
  local source = given.script and settings.read(given.script) or node.source
  if node.state == "down" then
    return unreachable(node)
  end
  local notes, err, is_under_way = faults.reload(run, node, source, given.fail, given.force, limit_of(given.timeout))
  if notes or is_under_way then
    node.source = source -- for the next start, too
  end
  if notes then
    return notes
  elseif err then
    return nil, err
  end
  return unreachable(node, "has not answered")
end

function methods.pause(run, name, seconds)
  local node = node_of(run, name)
  if node.state == "down" then
    return
  end
  faults.pause(run, take_over(run, name), true)
  if seconds then
    run:spawn(after(run, seconds), function() faults.pause(run, node, false) end)
  end
end

function methods.resume(run, name)
  faults.pause(run, node_of(run, name), false)
end

function methods.skew(run, name, seconds)
  if not is_between(seconds, -CLOCK_MAX, CLOCK_MAX) then
    refuse("expected a number of seconds, got %s", tostring(seconds))
  end
  faults.skew(run, node_of(run, name), seconds)
end

function methods.set_clock(run, name, time)
  if not is_between(time, 0, CLOCK_MAX) then
    refuse("s:set_clock takes a node and the seconds since 1970, got %s; s:skew(node, 0) corrects a clock", tostring(time))
  end
  faults.set_clock(run, node_of(run, name), time)
end

local function delay_disk(run, name, seconds)
  if run.settings.is_real then
    refuse("test.real cannot make a disk slow or hang; use test.sim")
  end
  faults.delay_disk(run, node_of(run, name), seconds)
end

function methods.slow_disk(run, name, seconds)
  delay_disk(run, name, microseconds(seconds) / 1e6)
end

function methods.hang_disk(run, name, ...)
  if ... ~= nil then
    refuse("s:hang_disk takes one node; its disk hangs until s:heal_disk")
  end
  delay_disk(run, name, math.huge)
end

function methods.heal_disk(run, name)
  delay_disk(run, name, 0)
end

function methods.limit_disk(run, name, bytes)
  if run.settings.is_real then
    refuse("test.real cannot limit a disk; use test.sim")
  elseif bytes ~= nil and not is_between(bytes, 1, 1e15) then
    refuse("s:limit_disk takes a node and a size from 1 to 1e15 bytes, or nil for no limit; got %s", tostring(bytes))
  end
  faults.limit_disk(run, node_of(run, name), bytes and math.floor(bytes))
end

function methods.disk_usage(run, name)
  if run.settings.is_real then
    refuse("test.real cannot measure a disk; use test.sim")
  end
  return run.machines:disk_usage(node_of(run, name).name)
end

function methods.copy_disk(run, name)
  local node = node_of(run, name)
  if run.settings.data == false then
    refuse("s:copy_disk: the nodes have no data directories; leave out `data = false`")
  elseif run.settings.is_real and node.state == "running" then
    refuse("test.real cannot copy the disk of a running node at one instant; stop or pause %s first", node.name)
  end
  return faults.copy_disk(run, node)
end

function methods.restore_disk(run, name, copy)
  if not lists.find(run.disk_copies, copy) then
    refuse("s:restore_disk takes a node, and a copy that s:copy_disk has returned in this run")
  end
  faults.restore_disk(run, take_over(run, name), copy)
end

function methods.replace(run, name)
  local node = take_over(run, name)
  faults.wipe(run, node)
  start_again(run, node)
end

function methods.add(run, what)
  local plan = settings.plan_of_newcomer(run.settings, what, run.scenario.nodes, run.nodes)
  run:begin()
  run:tell(plan.name .. " is added")
  table.insert(run.scenario.nodes, plan.name)
  run:start(run:add(plan))
  return plan.name
end

function methods.remove(run, name, given)
  local timeout = arguments.trailing_timeout("s:remove", given)
  local node = take_over(run, name)
  run:tell(node.name .. " is removed")
  faults.stop(run, node, true, limit_of(timeout))
  lists.remove(run.nodes, node)
  lists.remove(run.scenario.nodes, node.name)
end

-- --- Deploys and workers ------------------------------------------------------------------------------------------

local ROLLOUT = { by = { "string", values = { "reload", "restart" } }, nodes = { "string|table" }, pause = { "number", min = 0 },
  timeout = { "seconds" } }

local function nodes_of(run, what)
  local nodes = {}
  for i, name in ipairs(names_of(run, what)) do
    nodes[i] = node_of(run, name)
  end
  return nodes
end

local function rollout_of(run, method, given)
  given = options.check(method, given, ROLLOUT)
  return { nodes = nodes_of(run, given.nodes or run.scenario.nodes), by = given.by or "reload",
    pause = microseconds(given.pause or defaults.rollout.pause), timeout = limit_of(given.timeout), wait = operator.await }
end

function methods.deploy(run, script, given)
  if type(script) ~= "string" then
    refuse('s:deploy takes the path of a script, and options: s:deploy("v2/node.lua", { by = "restart" })')
  end
  local file = settings.file(script)
  return deploys.deploy(run, rollout_of(run, "s:deploy", given), function() return file end)
end

function methods.rollback(run, given)
  local rollout = rollout_of(run, "s:rollback", given)
  rollout.nodes = lists.filter(rollout.nodes, function(node) return node.previous end)
  return deploys.rollback(run, rollout)
end

function methods.away(run, seconds, names)
  local duration = microseconds(seconds)
  local nodes = nodes_of(run, names or lists.filter(run.nodes, function(node) return node.is_client end))
  if not nodes[1] then
    refuse('s:away stops the clients by default, but there are none; name the nodes to stop: s:away(60, { "n2", "n3" })')
  end
  changes.away(run, nodes, function() run:wait(run.machines.now + duration) end)
end

-- --- A whole scenario ---------------------------------------------------------------------------------------------

options.take_none(methods, "s:", [[now run at output state address always trace stand_in heal delay bytes drop crash pause resume skew
  set_clock slow_disk heal_disk limit_disk disk_usage copy_disk restore_disk replace add away]])
methods.random = options.optionless("s:random", methods.random, 3)

local Scenario, RUN = {}, {}

for name, method in pairs(methods) do
  Scenario[name] = function(self, ...)
    return method(type(self) == "table" and self[RUN] or refuse("s:%s: call it with a colon", name), ...)
  end
end
Scenario.__index = Scenario

local function has_open_checks(run)
  return lists.any(run.checks, function(check) return check.due end)
end

local LIST_JOBS = "require('holt.test.sim.recorder').list_jobs(...)"

-- Whether a job is lost shows only beside what its queue still holds.
local function take_stock(run, one)
  run.is_calm = true
  local deadline, asked, left = after(run, patience(run)), nil, nil
  while not left and run.machines.now < deadline do
    for _, node in ipairs(run.nodes) do
      if not left and node.state == "running" then
        asked, left = run.machines.now, methods.eval(run, node.name, LIST_JOBS, one.name)
      end
    end
    run:wait(after(run, left and 0 or 1))
  end
  run:observe(("no node could list the jobs of '%s' at the end; leave a majority running"):format(one.name), left ~= nil)
  one.jobs.stock = left and { at = asked, jobs = left }
end

local function observe_checks(run)
  run:observe("no script has called holt.node", run.has_node or false)
  for _, check in ipairs(run.checks) do
    run:observe(("no time passes after s:always '%s'; add s:run(seconds)"):format(check.name), run.machines.now - check.since > 100)
  end
  for place, has_answered in pairs(run.looks) do
    local what = type(place) == "string" and place or "the function in line " .. place
    run:observe("this check never finished, because it calls something that waits: " .. what, has_answered)
  end
  for _, one in ipairs(run.histories) do
    run:observe(("no call on '%s' was answered, so its history is empty"):format(one.name), one.has_answers or false)
  end
end

---Run `f(s)`, then what it has planned with `at`, then without faults until all of `eventually` has come true; judge the histories.
---@param run holt.test.sim.Run
---@param seed integer
---@param f fun(s: holt.Scenario)
function M.play(run, seed, f)
  local s = setmetatable({ [RUN] = run, seed = seed, nodes = lists.pluck(run.nodes, "name") }, Scenario)
  run.scenario, run.random, run.errands = s, dice(seed, 3), 0
  run.in_order = { __pairs = function(by_name)
    local i = 0
    return function()
      repeat
        i = i + 1
      until s.nodes[i] == nil or by_name[s.nodes[i]] ~= nil
      return s.nodes[i], by_name[s.nodes[i]]
    end
  end }
  run:play(function()
    f(s)
    run:wait(math.maxinteger, function() return run.errands == 0 and run.starting == 0 end)
    if run.settings.changes[1] then
      methods.calm(run)
    end
    run.is_calm = run.is_calm or has_open_checks(run)
    run:wait(math.maxinteger, function() return not has_open_checks(run) end)
    observe_checks(run)
    for _, one in ipairs(run.histories) do
      if one.jobs.is_used then
        take_stock(run, one)
      end
      local ok, why = one:check()
      if not ok then
        run:fail(why, one.name)
      end
    end
  end)
end

return M
