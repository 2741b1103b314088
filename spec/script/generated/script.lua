--- Writes a program of generator.lua as the Lua script that all its nodes run. Its `t` is tokens.lua.
local holt = require("holt")
local lists = require("holt.util.lists")

local M = {}

---Seconds. No lease ends by itself during a run, so one that has lost its task is still there at the end.
local LEASE = 600
---Seconds. Without a quorum a lock cannot be released, and the manual lets it expire.
M.LEASE_IN_OUTAGE = 2

local IS_CHANNEL = lists.set { "channel", "looped", "worked" }

-- In these templates, $name stands for a field of the place, the call or the role.
local OPEN = {
  notify = 'local p$id = node:emitter("p$id")\np$id:on("dropped", function() t.note("unconfirmed", $id) end)',
  publish = 'local p$id = node:emitter("p$id")',
  map = 'local p$id = node:map("p$id")',
  watch = 'local p$id = node:map("p$id")\nholt.stash.p$id = holt.stash.p$id or p$id:watch()',
  pop = 'local p$id = node:queue("p$id")',
  job = 'local p$id = node:queue("p$id", { visibility = ' .. LEASE .. " })",
  channel = "local p$id = t.made($id, holt.channel($capacity))",
  stashed = "holt.stash.p$id = holt.stash.p$id or t.made($id, holt.channel($capacity))\nlocal p$id = holt.stash.p$id",
  slots = "holt.stash.slots = holt.stash.slots or holt.channel(3)\nlocal slots = holt.stash.slots",
}

local PUT = {
  event = 't.value(node:emit("p$place", token))',
  notify = 't.value(p$place:notify("token", token))',
  publish = 't.first(p$place:publish("token", token))',
  map = "t.value(p$place:set(token, true))",
  watch = "t.value(p$place:set(token, true))",
  channel = "t.value(p$place:send(token, { timeout = $wait }))",
  looped = "t.value(p$place:send(token, { timeout = $wait }))",
  worked = "t.value(p$place:send(token, { timeout = $wait }))",
  pop = "t.value(p$place:push(token))",
  job = "t.value(p$place:put(token))",
}

local TAKE = {
  channel = "t.taken($place, p$place:receive { timeout = $wait })",
  watch = "t.next_key(holt.stash.p$place, $wait)",
  pop = "t.taken($place, p$place:pop { wait = $wait })",
  job = "t.taken($place, p$place:reserve { wait = $wait })",
  lock = 't.taken($place, node:lock("p$place", { wait = $wait, ttl = $ttl, try = true }))',
  semaphore = 't.taken($place, node:semaphore("p$place", 2, { wait = $wait, ttl = $ttl, try = true }))',
}

local SUBSCRIBE = 'assert(node:ready(60))\nassert(p$place:subscribe("token", handle$part, { timeout = 60 }))'

local LISTEN = {
  event = 'node:on("p$place", handle$part, { own = true })',
  notify = SUBSCRIBE,
  publish = SUBSCRIBE,
  map = 'p$place:on("insert", handle$part)\np$place:on("resync", function() t.note("resync", $place) end)',
  job = 'p$place:work(function(token, job) t.note("got", token, job.attempts) end)',
}

local LOOP = [[
holt.go(function()
  for token in p$place:values() do
    handle$part(token)
    t.note("done", token)
  end
end)]]

local WORK = {
  plain = "p$place:work(work$part, $options)",
  options_first = "p$place:work($options, work$part)",
  replaced = "p$place:work(work$part, $options)\nholt.every(0.1, function() p$place:work(work$part, $options) end)",
  stashed_handle = "holt.stash[p$place] = holt.stash[p$place] or p$place:work(work$part, $options)",
  from_handler = [[
p$place:work(work$part, $options)
node:on("work$part", function() p$place:work(work$part, $options) end, { own = true })
holt.after(0.01, node.emit, node, "work$part")]],
  alternating = [[
if t.runs % 2 == 1 then
  p$place:work(work$part, $options)
else
  holt.go(function()
    for token in p$place:values() do work$part(token) end
  end)
end]],
}

local QUITTER = [[
local calls$part = 0
local function quit$part()
  calls$part = calls$part + 1
  if calls$part == $rounds then
    p$place:off("insert", quit$part)
  elseif calls$part > $rounds then
    t.note("called_after_off", $place)
  end
end
p$place:on("insert", quit$part)]]

local function fill(template, fields, more)
  return (template:gsub("%$(%a+)", function(name) return tostring(assert((more or {})[name] or fields[name], name)) end))
end

local function indent(text)
  return (text:gsub("[^\n]+", "  %0"))
end

local function block(first, lines, last)
  return ("%s\n%s\n%s"):format(first, indent(table.concat(lines, "\n")), last)
end

local function function_of(statement)
  if statement:find("\n") then
    return block("function()", { statement }, "end")
  end
  return ("function() %s end"):format(statement)
end

-- Writes the code of one node. `used` collects the places that it needs, and "slots".
local Writer = {}
Writer.__index = Writer

function Writer:place(id)
  self.used[id] = true
  return self.program.places[id]
end

function Writer:branches(wrapper, inner, role, template)
  local expressions, lines, keys = {}, {}, {}
  for i, rival in ipairs(wrapper.rivals) do
    expressions[i] = rival.sleep and ("t.pause(%g)"):format(rival.sleep) or self:take(rival, role)
  end
  table.insert(expressions, math.min(wrapper.position, #expressions + 1), inner)
  for i, expression in ipairs(expressions) do
    keys[i] = ("%q"):format(wrapper.keys[i])
    local label = wrapper.keys[i] == i and "" or ("[%s] = "):format(keys[i])
    lines[i] = label .. function_of(fill(template, role, { value = expression })) .. ","
  end
  local options = wrapper.timeout and (", { timeout = %g }"):format(wrapper.seconds) or ""
  return block("{", lines, "}") .. options, table.concat(keys, ", ")
end

-- Each wrapper gives an expression whose value is that of the take that has succeeded, or nil.
local wrappers = {}

function wrappers.race(self, wrapper, inner, role)
  return ("t.won(holt.race(%s))"):format((self:branches(wrapper, inner, role, "return $value")))
end

-- A `holt.all` that fails drops the results of its functions, so each function handles what it has taken.
function wrappers.all(self, wrapper, inner, role)
  local arguments, keys = self:branches(wrapper, inner, role, "handle$part($value) return true")
  return ("t.all_ran({ %s }, holt.all(%s))"):format(keys, arguments)
end

function wrappers.all_of_one(_, wrapper, inner)
  return ("t.first(holt.all({ %s }, { timeout = %g }))"):format(function_of("return " .. inner), wrapper.seconds)
end

function wrappers.timeout(self, wrapper, inner)
  if not rawget(holt, "timeout") then
    return wrappers.all_of_one(self, wrapper, inner)
  end
  return ("t.value(holt.timeout(%g, %s))"):format(wrapper.seconds, function_of("return " .. inner))
end

-- The slot is held within a race. `task:cancel` may strike a task after its wait, and so in the code that frees the slot.
function wrappers.limited(self, wrapper, inner)
  self.used.slots = true
  local limited = ("return t.limited(slots, %s)"):format(function_of("return " .. inner))
  local rival = ("return t.pause(%g)"):format(wrapper.seconds)
  return block("t.won(holt.race {", { function_of(limited) .. ",", function_of(rival) .. "," }, "})")
end

function Writer:wrap(expression, call, role)
  for _, wrapper in ipairs(call.wrappers) do
    expression = wrappers[wrapper.kind](self, wrapper, expression, role)
  end
  return expression
end

function Writer:take(call, role)
  local place = self:place(call.place)
  local is_semaphore = place.kind == "lock" and place.capacity > 1
  local ttl = self.program.has_outage and M.LEASE_IN_OUTAGE or LEASE
  return self:wrap(fill(TAKE[is_semaphore and "semaphore" or place.kind], call, { ttl = ttl }), call, role)
end

function Writer:put(call, role)
  local expression = self:wrap(fill(PUT[self:place(call.place).kind], call), call, role)
  return block(("t.put(%d, %d, function(token)"):format(call.place, role.part), { "return " .. expression }, "end)")
end

function Writer:handler(role)
  local lines = { fill("local held <close> = t.got(taken, $part)", role) }
  if role.work then
    table.insert(lines, ("if held then holt.sleep(%g) end"):format(role.work.seconds))
  end
  if role.forward then
    table.insert(lines, block("if held then", { self:put(role.forward, role) }, "end"))
  end
  return block(fill("local function handle$part(taken)", role), lines, "end")
end

local function rounds(role, statement)
  return block(fill("holt.go(t.rounds, $rounds, $pause, function()", role), { statement }, "end)")
end

local roles = {}

function roles.feeder(self, role)
  return rounds(role, self:put(role.call, role))
end

function roles.taker(self, role)
  local statement = ("handle%d(%s)"):format(role.part, self:take(role.call, role))
  if role.cancel then
    statement = ("t.cancel_after(%g, %s)"):format(role.cancel.seconds, function_of(statement))
  end
  return self:handler(role) .. "\n" .. rounds(role, statement)
end

function roles.listener(self, role)
  local kind = self:place(role.place).kind
  local listen = fill(LISTEN[kind], role)
  if kind == "job" then
    return listen
  end
  return ("%s\n%s\n%s"):format(self:handler(role), listen, fill("holt.go(t.announce, $part)", role))
end

function roles.loop(self, role)
  self:place(role.place)
  return self:handler(role) .. "\n" .. fill(LOOP, role)
end

function roles.worker(self, role)
  self:place(role.place)
  local options = {}
  if role.pool then
    table.insert(options, fill("workers = $size", role.pool))
  end
  if role.batch then
    table.insert(options, fill("batch = $size", role.batch))
  end
  if role.batch and role.batch.linger then
    table.insert(options, fill("linger = $seconds", role.batch.linger))
  end
  local work = fill("local function work$part(input) t.work(p$place, input, handle$part) end", role)
  local start = fill(WORK[role.form and role.form.name or "plain"], role, { options = "{ " .. table.concat(options, ", ") .. " }" })
  return ("%s\n%s\n%s"):format(self:handler(role), work, start)
end

function roles.poller(self, role)
  return block(fill("holt.after(0, t.poll, $part, $rounds, $pause, function()", role), { self:put(role.call, role) }, "end)")
end

function roles.hook(self, role)
  return block("holt.on_stop(function()", { self:put(role.call, role) }, "end)")
end

function roles.quitter(self, role)
  self:place(role.place)
  return fill(QUITTER, role)
end

-- Opens the places that the roles use. The judge learns what the channels hold at the end from a service.
function Writer:opening()
  local lines, counts = {}, {}
  for _, place in ipairs(self.program.places) do
    local template, is_channel = OPEN[place.kind], IS_CHANNEL[place.kind]
    if is_channel then
      template = OPEN[place.is_stashed and "stashed" or "channel"]
    end
    if template and self.used[place.id] then
      table.insert(lines, fill(template, place))
    end
    if is_channel and self.used[place.id] then
      table.insert(counts, fill("t.note(what, $id, #p$id)", place))
    end
  end
  if self.used.slots then
    table.insert(lines, OPEN.slots)
  end
  if counts[1] then
    table.insert(lines, block("local function count(what)", lists.joined(counts, { "return true" }), "end"))
    table.insert(lines, 'node:serve("count." .. node.name, count)')
  end
  return lines
end

local function code_of(program, node)
  local self = setmetatable({ program = program, used = {} }, Writer)
  local early, late = {}, {}
  for _, role in ipairs(program.roles) do
    if role.node == node then
      table.insert(role.late and late or early, roles[role.kind](self, role))
    end
  end
  if program.slow_start then
    table.insert(early, ("holt.sleep(%g)"):format(program.slow_start.seconds))
  end
  return lists.joined(self:opening(), early, late)
end

---@param program table
---@return string source
function M.write(program)
  local lines = {
    'local holt, t = require "holt", require "spec.script.generated.tokens"',
    ("local node = holt.node { cluster = { members = %d } }"):format(#program.members),
    "t.open(node, ...)",
  }
  for _, node in ipairs(program.nodes) do
    if lists.find_by(program.roles, "node", node) then
      table.insert(lines, block(("if node.name == %q then"):format(node), code_of(program, node), "end"))
    end
  end
  return table.concat(lines, "\n") .. "\n"
end

return M
