--- One seed: its steps go to the cluster and to the model, one after the other, until their answers differ.
local endings = require("spec.model.endings")
local objects = require("spec.model.objects")
local rules = require("spec.model.rules")
local steps = require("spec.model.steps")
local values = require("spec.model.values")

local api, script = require("spec.model.ways.api"), require("spec.model.ways.script")
local shell, verb = require("spec.model.ways.shell"), require("spec.model.ways.verb")

local M = {}

M.WAYS = { script, api, shell, verb }

local STEPS, LINES = 50, 10
local VERBS_EVERY, VERBS = 20, 4 -- a process is dear: one seed in so many ends with so many verbs
local STATE = { map = { op = "list", limit = 1000 }, queue = { op = "jobs" }, counter = { op = "sum" }, lock = { op = "holders" } }

local Story = {}
Story.__index = Story

local function brief(text)
  return (text:gsub("kkkk+", "kkk…"):gsub("vvvv+", "vvv…"))
end

local function fits(form, step)
  return not form.fits or form.fits(step)
end

---The script of each node opens a queue with dead letters before anything uses it there, so that its options hold for all ways.
---Storing them creates the queue.
function Story:meet(node)
  if self.has_met[node] then
    return
  end
  self.has_met[node] = true
  local opens = {}
  for _, object in ipairs(self.world.objects) do
    local options = { attempts = object.attempts, dead = object.dead, backoff = { min = steps.HOUR, max = steps.HOUR } }
    if object.kind == "queue" then
      opens[#opens + 1] = ("(queue(%q, %s):options { try = true } or true)"):format(object.name, values.text(options))
    end
    local may_store = rules.allow(node.rules, "write", object.name) and rules.allow(node.rules, "write", object.dead or object.name)
    object.exists, self.fresh = object.exists or object.kind == "queue" and may_store, false
  end
  assert(script.send(self.session, { node = node, scope = self.seed }, table.concat(opens, " and ") .. " and true")[1])
end

---What the model expects of a call, and the outcome behind that. Nothing where the manual is silent.
function Story:expect(call, form, step)
  local way, object = call.way, self.world.by_name[step.name]
  local is_allowed = objects.allows(self.world, step, function(right, name)
    return rules.allow(call.node.rules, right, name) and rules.allow(call.token and call.token.rules or {}, right, name)
  end)
  local tells_existence = form.needs_object or step.op == "destroy"
  local is_unsure = object.may_exist and not object.exists
  if is_allowed == nil or tells_existence and is_unsure then
    return nil
  elseif not is_allowed and (step.is_stray or form.needs_object) then -- either reason is true
    return values.either(way.failure("denied"), way.failure(step.is_stray and "wrong_kind" or "not_found")), {}
  elseif not is_allowed or form.needs_object and not object.exists then
    return way.failure(is_allowed and "not_found" or "denied"), {}
  end
  local outcome = objects.apply(self.world, step)
  self.seen[form] = true
  local has_written = objects.operations[step.op].right == "write"
  if has_written then -- a node that has written has applied all earlier writes
    self.fresh = (step.op == "set" or step.op == "push" or step.op == "add") and not outcome.error and way ~= verb and call.node
  end
  if outcome.error then
    return way.failure(outcome.error, outcome.never_fits), outcome, false
  end
  return form.answer(outcome, step), outcome, has_written
end

---Some writes of the API have an Idempotency-Key, and go to a second node too. With a key, a job without an id would get a UUID.
function Story:is_repeated(call, step)
  for _, job in ipairs(step.jobs or {}) do
    if not job.id then
      return false
    end
  end
  return call.way == api and objects.operations[step.op].right == "write" and not call.node.rules[1] and self.dice:roll(4) == 1
end

---@return table|nil outcome Of the model; nil if the step was not taken.
function Story:take(call, form, step)
  local second = self.session.cluster.nodes[self.dice:roll(3)]
  step.is_repeated = self:is_repeated(call, step)
  self:meet(call.node)
  self:meet(step.is_repeated and second or call.node)
  local may_be_local = call.node == self.fresh and objects.operations[step.op].right == "read" and call.way ~= verb
  step.is_local = may_be_local and self.dice:roll(2) == 1 or nil
  local wanted, outcome, has_written = self:expect(call, form, step)
  if not wanted then
    return nil
  end
  local request = form.ask(step, outcome)
  local calls = { call }
  if step.is_repeated then
    request.key = ("%s-%d"):format(self.world.objects[1].name, #self.lines)
    calls[2] = setmetatable({ node = second }, { __index = call })
  end
  for _, one in ipairs(calls) do
    local line = { call = one, step = step, told = call.way.tell(request), has_written = has_written }
    self.lines[#self.lines + 1], line.got = line, call.way.send(self.session, one, request)
    if not self.fault and not values.matches(wanted, line.got) then
      self.fault = { kind = ("%s by %s"):format(step.op, call.way.name), line = line, wanted = values.text(wanted) }
    end
  end
  if step.op == "unlock" then -- The entries of that hold expire before the next entry of the log is applied.
    script.send(self.session, { node = self.session.cluster.nodes[1], scope = self.seed }, 'node:map("absent"):remove(1)')
  end
  if step.op == "page" and outcome.has_more then -- The cursor must work at any node, and through any way.
    self:take_given({ op = "page", name = step.name, kind = "queue", state = step.state, tenant = step.tenant, limit = step.limit,
      after = outcome.cursor.value, skip = (step.skip or 0) + step.limit })
  end
  return outcome
end

---Take a step through any way that can ask for it, with all rights. After a fault only the model goes on.
function Story:take_given(step)
  local dice = self.dice
  while not self.fault do
    local way = step.needs_script and script or dice:pick({ script, api, shell })
    local call = { way = way, node = self.session.cluster.nodes[dice:roll(3)], scope = self.seed, token = self.tokens[1] }
    local form = dice:pick(way.forms[step.op] or {})
    step.owner = way == script and call.node or way
    local is_owner = not step.lease or step.lease.owner == step.owner
    if form and is_owner and fits(form, step) then
      local outcome = self:take(call, form, step)
      if outcome then
        return outcome
      end
    end
  end
  return objects.apply(self.world, step)
end

function Story:take_any(ways)
  local dice = self.dice
  repeat
    local call = { way = dice:pick(ways), node = dice:pick(self.nodes), scope = self.seed }
    call.token = call.way.has_tokens and dice:pick(self.tokens) or nil
    local step = steps.draw(dice, self.world, self.focus, call.way, call.way == script and call.node or call.way)
    local form = step and dice:pick(call.way.forms[step.op])
  until form and fits(form, step) and self:take(call, form, step)
end

---Random steps seldom release a lock that has entries, so this writes some and returns the step that ends them.
function Story:lease_entries()
  local names = {}
  for _, object in ipairs(self.world.objects) do
    names[object.kind] = object.name
  end
  local lease = self:take_given({ op = "lock", kind = "lock", name = names.lock }).lease
  for _, key in ipairs({ "b", "a" }) do
    self:take_given({ op = "set_leased", kind = "map", name = names.map, key = key, value = 1, lease = lease })
  end
  self:take_given({ op = "prolong", kind = "lock", name = names.lock, lease = lease })
  return { op = "unlock", kind = "lock", name = names.lock, lease = lease }
end

---Compare all that the objects hold at a member and at a client.
function Story:compare_state()
  for _, object in ipairs(self.world.objects) do
    local step = setmetatable({ name = object.name, kind = object.kind }, { __index = STATE[object.kind] })
    if not self.fault then
      self:take({ way = script, node = self.session.cluster.nodes[self.dice:roll(3)], scope = self.seed }, script.forms[step.op][1], step)
    end
  end
end

function Story:tidy()
  local first, destroys = self.session.cluster.nodes[1], {}
  for _, object in ipairs(self.world.objects) do
    destroys[#destroys + 1] = object.kind ~= "lock" and ("%s(%q):destroy()"):format(object.kind, object.name) or nil
  end
  self:meet(first)
  script.send(self.session, { node = first, scope = self.seed }, table.concat(destroys, ", "))
  for node in pairs(self.has_met) do
    script.send(self.session, { node = node, scope = self.seed }, "finish()")
  end
end

---The faulty step, behind the last writes that may matter to it.
function Story:tell()
  local last, lines = self.fault.line, {}
  for _, line in ipairs(self.lines) do
    local call, step = line.call, line.step
    local is_near = step.name == last.step.name or step.kind == "queue" and last.step.kind == "queue" or step.parts or last.step.parts
      or last.step.lease and step.kind == "lock"
    if line == last or is_near and line.has_written then
      lines[#lines + 1] = brief(("  %s at %s: %s  --> %s"):format(call.way.name, call.node.name, line.told, values.text(line.got)))
    end
  end
  local text = { ("HOLT_SEED=%d HOLT_SEEDS=1, step %d:"):format(self.seed, #self.lines), table.unpack(lines, math.max(1, #lines - LINES)) }
  text[#text + 1] = "  the model: " .. brief(self.fault.wanted)
  for holder, held in pairs({ certificate = last.call.node.rules, token = last.call.token and last.call.token.rules }) do
    text[#text + 1] = held[1] and ("  its %s: %s"):format(holder, table.concat(held, "; ")) or nil
  end
  local dead = self.world.by_name[last.step.name].dead
  text[#text + 1] = dead and ("  its dead letters go to %s"):format(dead) or nil
  return table.concat(text, "\n")
end

function Story:conclude()
  self:compare_state()
  self:tidy()
  return self.fault and self.fault.kind, self.fault and self:tell()
end

local function new(session, seed, seen, declared, tokens)
  return setmetatable({ session = session, seed = seed, dice = steps.dice(seed), world = objects.new(declared, seen), tokens = tokens,
    seen = seen, has_met = {}, lines = {} }, Story)
end

---Random steps on objects of all kinds.
---@param seen table<table|string, true> Gets the forms of the steps that were allowed, and the crossings in which jobs ended.
---@return string|nil kind Of the fault.
---@return string? story
function M.run(session, seed, seen)
  local self = new(session, seed, seen, steps.cast(seed))
  local dice, all = self.dice, session.cluster.nodes
  self.focus = dice:pick({ "map", "map", "queue", "queue", "queue", "lock" })
  self.nodes = { dice:pick(all), dice:pick(all), all[dice:roll(3)] }
  local release = self.focus == "map" and self:lease_entries()
  for count = 1, STEPS + (seed % VERBS_EVERY == 1 and VERBS or 0) do
    if release and count == STEPS // 2 then
      self:take_given(release)
    end
    if not self.fault then
      self:take_any(count > STEPS and { verb } or { script, script, api, api, shell })
    end
  end
  return self:conclude()
end

---Like `run`, with the episodes of endings.lua.
function M.run_endings(session, seed, seen)
  local _, tokens = steps.cast(seed)
  local self = new(session, seed, seen, endings.cast(seed), tokens)
  endings.play(self)
  return self:conclude()
end

return M
