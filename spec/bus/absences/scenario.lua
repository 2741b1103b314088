--- Plays one plan in a simulation. The hubs are linked again before each next step, so every publisher is heard by a surviving node.
local json = require("holt.json")
local lists = require("holt.util.lists")
local plans = require("spec.bus.absences.plan")
local test = require("holt.test")

local M = {}

local POLL_PERIOD = 0.1
local ROUNDING = 0.002 -- The times of the nodes are rounded, and must not mix up two starts.
local SETTLE_TIMEOUT = 120
local CONNECT_TIMEOUT = 15
local SPREAD = 3 -- In so many seconds the last number of a publisher reaches all hubs.

local function args_of(role, start)
  local told = { cluster = role.cluster, emits = role.emits, hears = role.hears, style = role.style, lies = role.lies }
  return { json.encode(told), json.encode(start) }
end

local function list_text(list)
  local items = {}
  for index, item in ipairs(list) do
    items[index] = ("%q"):format(item)
  end
  return "{ " .. table.concat(items, ", ") .. " }"
end

local function node_text(role)
  local listen = (role.is_hub or role.listens) and '":7000"' or "false"
  local args = list_text(args_of(role, { is_idle = true, time = 0 }))
  local allow = role.allow and list_text(role.allow) or "nil"
  return ("{ name = %q, listen = %s, args = %s, allow = %s },"):format(role.name, listen, args, allow)
end

function M.options_of(plan)
  local nodes = {}
  for index, role in ipairs(plan.roles) do
    nodes[index] = node_text(role)
  end
  local script = require("holt.core").real_path("spec/bus/absences/node.lua")
  local authority = plan.has_rules and '"keys"' or "nil"
  local text = ("return { script = %q, authority = %s, nodes = {\n%s\n} }"):format(script, authority, table.concat(nodes, "\n"))
  -- A simulation that allows nothing would run its first seed twice, and here each seed is a first.
  return { topology = test.write("site.lua", text), seed = plan.seed, errors = "ignore", allow = { "files" } }
end

local Play = {}
Play.__index = Play

function Play:note(name, text, ...)
  table.insert(self.records, { time = self.s:now(), name = name, text = text:format(...), order = #self.records })
end

function Play:pick(list)
  return list[self.s:random(#list)]
end

function Play:start(name, start)
  self.start_count = self.start_count + 1
  start.number = self.start_count
  start.hubs = start.hubs or self.plan.roles[name].hubs
  self.s:run(ROUNDING)
  self:note(name, "starts %s %s", table.concat(start.hubs, ","), table.concat(start.steps or {}, ","))
  self.s:run(ROUNDING)
  start.time = self.s:now()
  self.s:restart(name, { args = args_of(self.plan.roles[name], start) })
  self.is_running[name] = true
end

function Play:await(name, what, is_done)
  local deadline = self.s:now() + SETTLE_TIMEOUT
  while not is_done() do
    assert(self.s:now() < deadline, ("%s is not %s"):format(name, what))
    self.s:run(POLL_PERIOD)
  end
end

function Play:await_exit(name)
  self:await(name, "down", function() return self.s:state(name) == "down" end)
  self.is_running[name] = nil
end

function Play:await_links()
  for _, role in ipairs(self.plan.roles) do
    if self.is_running[role.name] then
      self:await(role.name, "linked", function() return self.s:eval(role.name, "is_linked and is_linked()") end)
    end
  end
end

-- Several nodes end at once.
function Play:finish(names, is_kill)
  for _, name in ipairs(names) do
    self:note(name, is_kill and "killed" or "stops")
    if is_kill then
      self.s:crash(name)
    else
      self.s:at(self.s:now(), function(s) s:stop(name) end)
    end
  end
  for _, name in ipairs(names) do
    self:await_exit(name)
  end
end

function Play:running_hubs()
  local hubs = lists.filter(self.plan.roles, function(role) return role.is_hub and self.is_running[role.name] end)
  return lists.pluck(hubs, "name")
end

local incidents = {}

function incidents.wait(play, incident)
  play.s:run(incident.seconds)
end

function incidents.jobs(play)
  for _ = 1, play:pick { 1, 3, 20 } do
    local name = play:pick { "job1", "job2" }
    play:start(name, { hubs = { play:pick(play:running_hubs()) }, job_size = play:pick { 1, 1, 4 } })
    play:await_exit(name)
  end
  if play.plan.has_members then
    play.s:eval("client", "publish(3)")
  end
  play.s:run(play:pick { 0, SPREAD })
end

function incidents.flood(play)
  if play.plan.slow_link then
    return
  end
  play.s:eval("pub1", "publish(5, true)")
  play.s:run(1)
end

local function interrupt_hub(play, is_kill)
  local name = play:pick(play:running_hubs())
  play.s:run(SPREAD)
  play:finish({ name }, is_kill)
  play.s:run(play:pick { 0, 2 })
  play:start(name, {})
  play:await_links()
  play.s:run(play:pick { 0.5, SPREAD })
end

function incidents.restart(play)
  interrupt_hub(play, false)
end

function incidents.crash(play)
  interrupt_hub(play, true)
end

incidents["new hub"] = function(play)
  if not play.is_running.spare then
    play:start("spare", {})
    play:await_links()
    play.s:run(play:pick { 0.5, SPREAD })
  end
end

function incidents.move(play)
  play:finish { "pub1" }
  play:start("pub1", { hubs = { play:pick(play:running_hubs()) } })
  play:await_links()
  play.s:eval("pub1", "start_publishing()")
end

function Play:start_listeners(names, steps)
  for _, name in ipairs(names) do
    local hubs = { self:pick(self:running_hubs()) }
    local second = self:pick(self.plan.hubs)
    if not self.plan.has_crowd and second ~= hubs[1] and self.s:random(4) == 1 then
      table.insert(hubs, second)
    end
    self:start(name, { hubs = hubs, steps = steps })
  end
end

function Play:await_listeners(names)
  for _, name in ipairs(names) do
    self:await(name, "started", function() return self.s:eval(name, "has_finished") end)
  end
end

function Play:short_start(names, start)
  self:start_listeners(names, start.steps)
  if start.ending == "raises" then
    for _, name in ipairs(names) do
      self:await_exit(name)
    end
  else
    self.s:run(start.after)
    self:finish(names, start.ending == "is killed")
  end
  self.s:run(self:pick { 0.3, 3 })
end

-- The first hub loses the others, and publishers come and go on both sides.
function Play:cut_hubs()
  local others = { table.unpack(self:running_hubs(), 2) }
  self.s:run(SPREAD)
  if others[1] then
    self:note("hub1", "is cut off")
    self.s:cut("hub1", others)
    self.s:drop("hub1", others)
  end
  incidents.jobs(self)
end

function Play:heal_hubs()
  self:note("hub1", "is linked again")
  self.s:heal()
  self.s:run(CONNECT_TIMEOUT)
end

-- All links between the first hub and the others end, or hang. With `peer:close()`, each hub is alone.
function Play:split_hubs(kind)
  local others = { table.unpack(self:running_hubs(), 2) }
  if not others[1] then
    return
  end
  self:note("hub1", "is cut off: its link %s", kind)
  if kind == "is closed" then
    for _, name in ipairs(others) do
      self.s:eval(name, "hang_up()")
    end
    return
  end
  if kind == "breaks" then
    self.s:drop("hub1", others)
    self.s:run(ROUNDING) -- A reset does not cross a cut.
  end
  self.s:cut("hub1", others)
end

function Play:join_hubs(kind)
  if kind == "is closed" then
    for _, name in ipairs { table.unpack(self:running_hubs(), 2) } do
      self.s:eval(name, "dial(...)", self.plan.roles[name].hubs)
    end
  end
  self:heal_hubs()
end

-- A running node closes its peers, and dials some hub.
function Play:move(name)
  local hub = self:pick(self.plan.hubs)
  self:note(name, "moves %s", hub)
  self.s:eval(name, "hang_up() dial(...)", { hub })
  self.s:run(self:pick { 0.5, SPREAD })
end

function Play:absence(absence)
  local split = absence.split or {}
  if absence.mover then
    self:move(absence.mover == "listener" and absence.names[1] or "pub1")
  end
  if split.precedes_stop then
    self:split_hubs(split.kind)
  end
  if absence.burst then
    self.s:eval("pub1", "publish(...)", absence.burst)
    self.s:run(self:pick { 0, 0.5 })
  end
  self:finish(absence.names, absence.is_kill)
  for _, incident in ipairs(split.precedes_stop and {} or absence.incidents) do
    incidents[incident.kind](self, incident)
  end
  if split.kind and not split.precedes_stop then
    self:split_hubs(split.kind)
  end
  for _, start in ipairs(absence.short_starts) do
    self:short_start(absence.names, start)
  end
  if absence.has_cut then
    self:cut_hubs()
  end
  self:start_listeners(absence.names, absence.steps)
  self:await_listeners(absence.names)
  if absence.has_cut then
    self:heal_hubs()
  elseif split.kind then
    self:join_hubs(split.kind)
  end
  self.s:run(absence.stay)
end

function Play:slow_down()
  local plan = self.plan
  local hubs = lists.pluck(lists.filter(plan.roles, function(role) return role.is_hub end), "name")
  if plan.slow_link == "delay between hubs" then
    self.s:delay(0.05, hubs, hubs)
  elseif plan.slow_link == "long delay between hubs" then
    self.s:delay(0.4, hubs, hubs)
  elseif plan.slow_link == "64 kbit/s between hubs" then
    self.s:throttle(8000, hubs, hubs)
  elseif plan.slow_link == "delay" then
    self.s:delay(0.05)
  elseif plan.slow_link then
    self.s:throttle(8000, "sub1")
  end
end

function Play:each_publisher(code, has_quiet)
  for _, role in ipairs(self.plan.roles) do
    if role.emits and self.is_running[role.name] and (has_quiet or not role.is_quiet) then
      self.s:eval(role.name, code)
    end
  end
end

function Play:begin()
  local plan = self.plan
  self:slow_down()
  for _, role in ipairs(plan.roles) do
    self.s:stop(role.name)
    if not role.is_absent and not role.hears then
      self:start(role.name, {})
    end
  end
  self:await_links()
  self.s:run(1)
  self:each_publisher("publish(2)", true)
  self:each_publisher("start_publishing()")
  incidents[self:pick { "jobs", "wait" }](self, { seconds = 2 })
  for _, name in ipairs(plan.listeners) do
    self:start(name, { steps = plans.USUAL_START })
  end
  self:await_listeners(plan.listeners)
  self.s:run(plan.warm_up)
end

-- A line of the log has no time, so it gets that of the line before it.
function Play:add_output(name)
  local time = 0
  for line in self.s:output(name):gmatch("[^\n]+") do
    local digits, text = line:match("^(%d+%.%d+) (.*)")
    time = tonumber(digits) or time
    table.insert(self.records, { time = time, name = name, text = text or "logs " .. line, order = #self.records })
  end
end

local function is_earlier(a, b)
  if a.time ~= b.time then
    return a.time < b.time
  end
  return a.order < b.order
end

---Returns what has happened, in order. Each record has a time, the name of a node, and a text.
function M.play(s, plan)
  local play = setmetatable({ s = s, plan = plan, records = {}, is_running = {}, start_count = 0 }, Play)
  play:begin()
  for _, absence in ipairs(plan.absences) do
    play:absence(absence)
  end
  s:run(3)
  play:each_publisher("timer:cancel()")
  s:run(plans.LONG_STAY)
  for _, role in ipairs(plan.roles) do
    play:add_output(role.name)
  end
  table.sort(play.records, is_earlier)
  return play.records
end

return M
