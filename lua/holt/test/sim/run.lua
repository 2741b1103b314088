--- One run of a scenario: its nodes, the coroutines of the spec that act on them, its checks and its story. Times are microseconds.
-- @module holt.test.sim.run
local blockers = require("holt.test.sim.blockers")
local core = require("holt.core")
local errors = require("holt.errors")
local incidents = require("holt.test.incidents")
local ledger = require("holt.test.sim.ledger")
local lists = require("holt.util.lists")
local merged = require("holt.util.tables").merged
local parcel = require("holt.test.sim.parcel")

local M = {}

---The name of the machine without a script from which the spec sends requests.
M.OUTSIDE = "outside"

local BREATH = 0.1 -- real seconds until the loop of this process gets a turn, for Ctrl-C
local DETAILS_MAX = 8 -- the latest prints, marks and changes of leader in a story
local VISITOR_STARTS = 500000 -- The number of a start seeds its process, so those of visitors lie above those of nodes.
local HEARD_OF_VISITORS = { result = true, fatal = true, parted = true }

local CODES = lists.set(lists.pluck(core.error_list(), 1))

---@class holt.test.sim.Node: holt.test.sim.Plan
---@field state "new"|"running"|"paused"|"down"
---@field starts integer
---@field earlier_bytes? integer The length of its output at the scenario's last `s:restart` or `s:replace`.
---@field skew number Seconds that its clock is ahead.
---@field disk_delay number Seconds that are added to each sync; math.huge while its disk hangs.
---@field owners table<string, table> For `skew` and `disk_delay`, the drawn change that will set it back to 0.
---@field fault? table The drawn fault or change that will start or resume it.
---@field previous? holt.test.sim.Version|false Its script before the latest deploy.
---@field made? integer The latest start at which its script has made a node.
---@field member_start? integer The latest start at which its script has made a member.
---@field is_stopping? boolean It was told to stop since its last start.
---@field urls? string[] Of the HTTP servers that its latest script has opened.

---@class holt.test.sim.Run
---@field nodes table<integer|string, holt.test.sim.Node>
---@field machines holt.test.sim.Machines
---@field scenario holt.Scenario
---@field stand_ins table<integer|string, holt.test.sim.Service>
---@field settings holt.test.sim.Settings
---@field is_calm? boolean No more faults or changes are drawn.
---@field is_disturbed? boolean A fault or change has happened.
---@field visitors table<string, holt.test.sim.Node> The processes that are no nodes of the scenario, by their machines.
---@field visits integer
---@field revisions table<integer, integer> The highest that a member was seen to have, by the id of its cluster.
---@field spans? holt.TestSpan[] Those that have ended, once the spec has asked for traces.
---@field disk_copies holt.DiskCopy[] The machines know each by its place here.
---@field busy_lanes table<string, true> The lanes in which a change is under way.
---@field skipped table<table, true> The changes that were not possible at their time.
---@field blockers holt.test.sim.Blockers
---@field failure? { kind: string, message: string, at: integer } Failures of one kind count as the same while a schedule is shrunk.
local Run = {}
Run.__index = Run

-- --- The story ----------------------------------------------------------------------------------------------------

---@param text string
---@param is_detail? boolean Only the latest of these are kept.
function Run:tell(text, is_detail)
  self.told = self.told + 1
  table.insert(is_detail and self.details or self.steps, { at = self.machines.now, text = text, order = self.told })
  if #self.details > DETAILS_MAX then
    table.remove(self.details, 1)
  end
  if self.settings.on_story then
    self.settings.on_story(self.machines.now / 1e6, text)
  end
end

---The first failure ends the run.
---@param message string
---@param kind? string Default: the place in the message.
function Run:fail(message, kind)
  self.failure = self.failure or { message = message, kind = kind or message:match("%S+:%d+:") or "error", at = self.machines.now }
end

---Note a sign that a check is empty. It fails the search unless some run disproves it.
---@param doubt string
---@param is_disproved boolean
function Run:observe(doubt, is_disproved)
  self.doubts[doubt] = self.doubts[doubt] or is_disproved
end

-- --- Nodes --------------------------------------------------------------------------------------------------------

---@param plan holt.test.sim.Plan
---@return holt.test.sim.Node
function Run:add(plan)
  local node = setmetatable({ state = "new", starts = 0, output = {}, skew = 0, disk_delay = 0, owners = {} }, { __index = plan })
  table.insert(self.nodes, node)
  self.nodes[plan.name], self.hosts[plan.name:lower()] = node, plan.name
  for _, other in ipairs(self.nodes) do
    if other.state == "running" or other.state == "paused" then
      self.machines:send(other.name, parcel.to_node("hosts", self.hosts))
    end
  end
  return node
end

---@param machines holt.test.sim.Machines
---@param list string[] Names of nodes, or addresses.
---@return string[]
local function addresses_of(machines, list)
  local addresses = {}
  for i, other in ipairs(list) do
    addresses[i] = other:find(":", 1, true) and other or machines:address(other)
  end
  return addresses
end

---@param node holt.test.sim.Node
function Run:start(node)
  local settings, machines, histories, stand_ins = self.settings, self.machines, {}, lists.pluck(self.stand_ins, "place")
  self:end_visit(node.name)
  node.state, node.starts, node.code, node.is_stopping = "running", node.starts + 1, nil, false
  local given, data = machines:start(node.name, node.starts, node.env)
  if node.is_client then
    given = {}
  elseif node.listen and not node.listen[1] then
    given = { listen = {} }
  end
  given.name, given.connect = node.name, addresses_of(machines, node.connect)
  given = settings.listen ~= false and given or {}
  given.client = node.is_client or nil
  local keys
  if node.grant then
    given.keys, keys = machines:keys(node.grant)
  end
  for option, value in pairs(node.options) do
    given[option] = given[option] or value
  end
  if node.join and settings.listen ~= false then
    given.cluster = merged(given.cluster, { join = addresses_of(machines, node.join) })
  end
  for _, history in ipairs(self.histories) do
    histories[history.name] = { reads = history.reads }
  end
  node.is_starting, self.starting = true, self.starting + 1
  machines:skew(node.name, node.skew)
  if node.disk_delay > 0 then
    machines:delay_disk(node.name, node.disk_delay)
  end
  machines:send(node.name, parcel.to_node("paths", package.path, package.cpath))
  machines:send(node.name, parcel.to_node("start", {
    script = node.script, source = node.source, args = node.args, env = node.env, options = given, data = settings.data ~= false and data,
    setup = node ~= self.outside and settings.setup, allowed = settings.allowed, histories = histories, stand_ins = stand_ins,
    starts = node.starts, hosts = self.hosts, is_real = settings.is_real, folder = data, keys = keys, own_cluster = node.own_cluster,
    is_traced = self.spans ~= nil and node ~= self.outside,
  }))
end

---The process of a node has crashed or exited.
---@param node holt.test.sim.Node
function Run:ended(node)
  node.state = "down"
  self:started(node)
  for _, history in ipairs(self.histories) do
    history.jobs:ended(node.name, self.machines.now)
  end
  for _, service in ipairs(self.stand_ins) do
    service:forget(node)
  end
end

---Start the machine of the spec, which is no node: faults do not strike it, and `s:each` leaves it out.
function Run:start_outside()
  self.outside = self:add { name = M.OUTSIDE, script = M.OUTSIDE, source = "", connect = {}, args = {}, env = self.settings.env or {},
    options = {} }
  table.remove(self.nodes)
  self:start(self.outside)
end

---Start a process without a data folder on a machine that runs none. The run hears only its answers and its errors.
---@param plan { name: string, script: string, source: string, options: table } `name` is that of the machine.
---@return holt.test.sim.Node
function Run:visit(plan)
  self.visits = self.visits + 1
  local visitor = merged(plan, { state = "running", starts = VISITOR_STARTS + self.visits })
  self.visitors[plan.name] = visitor
  self.machines:start(plan.name, visitor.starts)
  self.machines:send(plan.name, parcel.to_node("paths", package.path, package.cpath))
  self.machines:send(plan.name, parcel.to_node("start", {
    script = plan.script, source = plan.source, args = {}, env = {}, options = plan.options, allowed = {}, histories = {}, stand_ins = {},
    starts = 1, hosts = self.hosts,
  }))
  return visitor
end

---Crash the visitor of a machine, if it has one.
---@param name string
function Run:end_visit(name)
  local visitor = self.visitors[name]
  if visitor then
    self.machines:crash(name)
    visitor.state, self.visitors[name] = "down", nil
  end
end

---Checks wait until a new script has had its first turn, in which it makes its node and its globals.
---@param node holt.test.sim.Node
function Run:started(node)
  node.is_starting, self.starting = false, self.starting - (node.is_starting and 1 or 0)
end

---Nodes start when they are first needed, so that a spec can ask for histories before.
function Run:begin()
  for _, node in ipairs(self.has_begun and {} or self.nodes) do
    self:start(node)
  end
  self.has_begun = true
end

---From an actor: send a request to a node, and wait for its result.
---@param node holt.test.sim.Node One that is not down.
---@param patience integer
---@param request fun(id: integer): string
---@return table|nil result Whether the code has returned, and its values or its error. nil: the node has ended, or the time is over.
function Run:ask(node, patience, request)
  self.evals = self.evals + 1
  local id, starts = self.evals, node.starts
  self.machines:send(node.name, request(id))
  self.results[id] = true
  self:wait(self.machines.now + patience, function() return self.results[id] ~= true or node.state == "down" or node.starts ~= starts end)
  local result = self.results[id]
  self.results[id] = nil
  return result ~= true and result or nil
end

-- --- What nodes report --------------------------------------------------------------------------------------------

local reports = { started = Run.started }

function reports:output(node, text)
  table.insert(node.output, text)
  self:tell(("%s prints: %s"):format(node.name, (text:gsub("\n$", ""))), true)
end

function reports:log(node, text)
  table.insert(node.output, text .. "\n")
  if self.settings.on_story then
    self.settings.on_story(self.machines.now / 1e6, ("%s logs: %s"):format(node.name, text))
  end
end

function reports:mark(node, name)
  self.marks[name] = (self.marks[name] or 0) + 1
  self:tell(("%s marks: %s"):format(node.name, name), true)
end

function reports:span(node, span)
  span.node = node.name
  table.insert(self.spans, span)
end

function reports:made(node, is_member)
  self.has_node, node.made = true, node.starts
  if is_member then
    node.member_start = node.starts
  end
end

function reports:leader(node)
  self:tell(node.name .. " becomes leader", true)
end

---A script has raised an error. A service refuses a request by an error without a place, and without a code of holt.
---@param node holt.test.sim.Node
---@param message string
---@param is_of_service? boolean
function Run:raised(node, message, is_of_service)
  local code = message:match("%[([%l_]+)%]")
  local is_refusal = is_of_service and not (CODES[code] or message:find("^[^\n]-:%d+: "))
  local is_expected = incidents.meet({ node = node.name, text = message }) or self.settings.errors == "ignore"
  if is_expected or is_refusal or incidents.FAULTS[code] and self.is_disturbed then
    self:tell(("%s raises: %s"):format(node.name, message), true)
    self.tolerated = self.tolerated + 1
  else
    self:fail(("%s raises: %s"):format(node.name, message))
  end
end

reports.raised = Run.raised

function reports:exit(node, code)
  node.code = code
  self:ended(node)
  local is_crash = code ~= 0 and node.ended_by_error ~= node.starts
  local is_expected = is_crash and incidents.meet({ node = node.name, text = "its process ended with exit code " .. code })
  if is_crash and not is_expected and self.settings.errors ~= "ignore" then
    self:fail(("%s exits with %d"):format(node.name, code), "exit")
  else
    self:tell(("%s exits with %d"):format(node.name, code))
  end
end

function reports:fatal(node, message)
  node.ended_by_error = node.starts
  self:raised(node, message)
end

function reports:global(_, name, is_set)
  self:observe(("a predicate reads the global '%s', which no node has set; is it misspelt, or a local?"):format(name), is_set)
end

function reports:result(node, id, ...)
  if self.results[id] then
    self.results[id] = table.pack(...)
  elseif not ... then
    self:raised(node, (select(2, ...)))
  end
end

function reports:parted(node, number, event)
  self:fail(("two runs of this seed diverge at event %d, where %s handles %s"):format(number, node.name, event), "parted")
end

function reports:unrecordable(node, name, what)
  self:fail(("the history of '%s' cannot be checked: %s uses %s, which the checkers do not know"):format(name, node.name, what))
end

function reports:refused(node, message)
  self:fail(("%s: %s"):format(node.name, message), "refused")
end

function reports.http(_, node, url, is_first)
  node.urls = not is_first and node.urls or {}
  table.insert(node.urls, url)
end

function reports:line(node, name, ...)
  self.stand_ins[name]:hear(node, ...)
end

function reports:txn(node, verb, ...)
  self.ledger[verb](self.ledger, node.name, ...)
end

function reports:job(node, name, verb, ...)
  local jobs = self.histories[name].jobs
  jobs[verb](jobs, node.name, ...)
end

for _, kind in ipairs { "opened", "called", "kept", "answered" } do
  reports[kind] = function(self, node, name, ...)
    self.histories[name][kind](self.histories[name], node.name, ...)
  end
end

-- --- Actors and checks --------------------------------------------------------------------------------------------

---Run `f` in a coroutine, from that time on.
---@param at integer
---@param f function
---@return table actor
function Run:spawn(at, f)
  table.insert(self.actors, { thread = coroutine.create(f), due = at })
  self.due = math.min(self.due, at)
  return self.actors[#self.actors]
end

---From an actor: let the nodes run until that time, or until `is_over()`.
---@param due integer
---@param is_over? fun(): any Cheap, and without effects.
function Run:wait(due, is_over)
  if self.checking then
    error("a predicate cannot wait or let time pass: the function of a check such as s:always may only look at the nodes", 0)
  end
  coroutine.yield(due, is_over)
end

local function resume(self, actor)
  local ok, due, is_over = coroutine.resume(actor.thread)
  if not ok then
    self:fail(errors.text(type(due) == "table" and not errors.is(due) and due.message or due))
  end
  actor.has_ended = coroutine.status(actor.thread) == "dead"
  actor.due, actor.is_over = due, not actor.has_ended and is_over
end

-- Resume the actors that can go on, in the order they were made. Until the nodes have caught up with a skip, only those go on that carry
-- messages: a leader that crashed now would take the skipped time with it, and a holder its stretched lease.
local function act(self)
  local is_due = self.machines.now >= self.due
  for _, actor in ipairs(self.watchful) do
    is_due = is_due or actor.is_over()
  end
  if not is_due then
    return false
  end
  local now, caught_up, has_acted = self.machines.now, self.machines.caught_up or 0, false
  local waiting, watchful, due = {}, {}, math.maxinteger
  for _, actor in ipairs(self.actors) do
    local can_go_on = now >= actor.due or actor.is_over and actor.is_over()
    local is_held = now < caught_up and not actor.is_carrier
    if can_go_on and is_held then
      actor.due = math.max(actor.due, caught_up)
      due = math.min(due, caught_up)
    elseif can_go_on and not self.failure then
      resume(self, actor)
      has_acted = true
    end
    if not actor.has_ended then
      waiting[#waiting + 1], watchful[#watchful + 1], due = actor, actor.is_over and actor or nil, math.min(due, actor.due)
    end
  end
  self.actors, self.watchful, self.due = waiting, watchful, due
  return has_acted
end

-- Returns the earliest deadline.
local function check(self)
  local i, due = 1, math.maxinteger
  while self.checks[i] and not self.failure do
    local one = self.checks[i]
    self.checking, one.has_waited = one, false
    local ok, holds, why = pcall(one.predicate, self.scenario)
    if not ok then
      self:fail(("'%s' raises: %s"):format(one.name, errors.text(holds)), one.name)
    elseif holds and one.due then
      one.value, i = holds, i - 1
      table.remove(self.checks, i + 1)
    elseif not holds and self.machines.now >= (one.due or 0) then
      why = why or one.due and one.has_waited and "its code in the nodes had to wait, which a predicate cannot do"
      local what = one.due and ("has not come true within %g s"):format(one.within) or "does not hold"
      self:fail(("'%s' %s%s"):format(one.name, what, why and ": " .. errors.text(why) or ""), one.name)
    else
      due = math.min(due, one.due or due)
    end
    i = i + 1
  end
  self.checking = nil
  return due
end

---Until `main` has returned, or something fails.
---@param main function
function Run:play(main)
  local actor, breathed, machines = self:spawn(0, main), core.now(), self.machines
  act(self)
  if not self.failure then
    self:begin()
  end
  while not self.failure do
    local deadline = self.starting == 0 and check(self) or math.maxinteger
    if actor.has_ended then
      return machines:advance(machines.now, true) -- for what the last look at the nodes has reported
    elseif not self.failure and not act(self) then
      machines:advance(math.min(self.due, deadline), self.checks[1] ~= nil)
      self.blockers:sample(math.min(actor.due, deadline))
    end
    if core.now() > breathed + BREATH then
      core.sleep(0)
      breathed = core.now()
    end
  end
end

---@param settings holt.test.sim.Settings
---@param machines holt.test.sim.Machines
---@return holt.test.sim.Run
function M.new(settings, machines)
  local self = setmetatable({ settings = settings, machines = machines, nodes = {}, ways = {}, actors = {}, watchful = {}, due = 0,
    starting = 0, checks = {}, histories = {}, results = {}, evals = 0, busy_lanes = {}, skipped = {}, visitors = {}, visits = 0,
    revisions = {},
    marks = {}, doubts = {}, looks = {}, steps = {}, details = {}, told = 0, tolerated = 0, stand_ins = {}, hosts = {},
    disk_copies = {} }, Run)
  self.blockers = blockers.new(machines, settings.on_busy)
  self.ledger = ledger.new(self.histories, machines.began)
  for _, plan in ipairs(settings.plans) do
    self:add(plan)
  end
  function machines.hear(name, kind, ...)
    local visitor = self.visitors[name]
    if not visitor or HEARD_OF_VISITORS[kind] then
      reports[kind](self, visitor or self.nodes[name], ...)
    end
  end
  return self
end

return M
