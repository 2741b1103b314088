--- Judges a run of a generated program: each token that a place has accepted was handled, is still stored, or was reported, and no
-- lease or slot is left without a task. A token is handled once it has reached the program's own code, outside all races and timeouts.
-- Each excuse below quotes the manual.
local lists = require("holt.util.lists")
local read_notes = require("spec.script.generated.notes").read

-- The errors that a stop, a reload or a cancel may give to a call.
local EXPECTED = lists.set { "canceled", "closed", "locked", "unknown", "no_quorum", "busy", "stalled", "unreachable" }
local IS_HANDLER = lists.set { "listener", "worker" }
local IS_AWAITED = lists.set { "worker", "poller", "hook" } -- A shutdown waits for these roles.
local ROUNDING = 0.001 -- Seconds. Notes that are closer than this have no order.

local Judge = {}
Judge.__index = Judge

function Judge:broken(rule, text, ...)
  self.faults[rule] = self.faults[rule] or text:format(...)
end

---Break the rule if more tokens are missing than were reported.
function Judge:settle(rule, missing, reported, where)
  if #missing > reported then
    local tokens = table.concat(lists.pluck(missing, "number"), " ", 1, math.min(#missing, 8))
    self:broken(rule, "%d tokens are missing %s, and %d are reported: %s", #missing, where, reported, tokens)
  end
end

function Judge:places(kind)
  return lists.filter(self.program.places, function(place) return place.kind == kind end)
end

function Judge:listeners(kind)
  return lists.filter(self.program.roles, function(role)
    return role.kind == "listener" and self.program.places[role.place].kind == kind
  end)
end

---The notes of `sent` whose token has no note of the name `what` with these fields.
function Judge:without(sent, what, fields)
  local has_note = lists.set(lists.pluck(self.notes:all(what, fields), "number"))
  return lists.filter(sent, function(note) return not has_note[note.number] end)
end

function Judge:at_most_once(rule, got)
  local is_seen = {}
  for _, note in ipairs(got) do
    if is_seen[note.number] then
      self:broken(rule, "%s gets token %d a second time", note.node, note.number)
    end
    is_seen[note.number] = true
  end
end

function Judge:last_process(node)
  return #self.notes:all("boot", { node = node })
end

---The tokens that were put after the last process of a listener's node had announced it.
function Judge:since_listening(role, sent)
  local first = self.notes:all("listening", { number = role.part, process = self:last_process(role.node) })[1]
  return lists.filter(sent, function(note) return first and tonumber(note.detail) > first.time end)
end

---"No events are kept for a restart of a client", and its subscriptions end with its session.
function Judge:kept_for(role, sent)
  local is_client = not lists.find(self.program.members, role.node)
  if is_client and self:last_process(role.node) > 1 then
    return self:since_listening(role, sent)
  end
  return sent
end

local rules = {}

-- Whether the process that has sent an event has met a process of the listener's node that had set the listener.
local function knows_listener(self, role, sent)
  local began = tonumber(sent.detail)
  local boot = self.notes:all("boot", { node = sent.node })[sent.process]
  local meeting = lists.filter(self.seen.meetings, function(time) return time > boot.time and time <= began end)[1]
  local boots = self.notes:all("boot", { node = role.node })
  for _, listening in ipairs(meeting and self.notes:all("listening", { number = role.part }) or {}) do
    local next_boot = boots[listening.process + 1] or { time = math.huge }
    if listening.time < began and next_boot.time > meeting then
      return true
    end
  end
  return false
end

-- "The sentences cover events that connected nodes emit after the listener's node:flush() has returned."
local function is_covered(self, role, sent)
  if sent.node ~= role.node then
    return knows_listener(self, role, sent)
  end
  local first = self.notes:all("listening", { number = role.part, process = sent.process })[1]
  return first and first.order < sent.order
end

function rules.events(self)
  local missing = {} -- By node. An event that two of its listeners have missed needs one report.
  for _, role in ipairs(self:listeners("event")) do
    local sent = lists.filter(self.notes:all("sent", { place = role.place }), function(note) return is_covered(self, role, note) end)
    local known = missing[role.node] or {}
    local missed = self:without(self:kept_for(role, sent), "got", { detail = tostring(role.part) })
    missing[role.node] = lists.joined(known, lists.filter(missed, function(note) return not lists.find(known, note) end))
  end
  for node, notes in pairs(missing) do
    local reported = self.notes:sum("gap", { node = node }) + self.notes:sum("warned_of_events")
    for origin in pairs(lists.set(lists.pluck(notes, "node"))) do
      reported = reported + self.notes:sum("dropped", { node = origin })
    end
    self:settle("event_lost", notes, reported, "at a listener of " .. node)
  end
end

function rules.emitters(self)
  for _, role in ipairs(self:listeners("publish")) do
    self:settle("publish_lost", self:without(self.notes:all("sent", { place = role.place }), "got"), 0, "at " .. role.node)
    self:at_most_once("publish_repeated", self.notes:all("got", { place = role.place }))
  end
  for _, role in ipairs(self:listeners("notify")) do
    local reported = #self.notes:all("unconfirmed", { number = role.place }) + self.notes:sum("warned_of_notify")
    reported = reported + self.notes:sum("gap", { node = role.node }) + self.notes:sum("dropped")
    local sent = self:kept_for(role, self.notes:all("sent", { place = role.place }))
    self:settle("notify_lost", self:without(sent, "got"), reported, "at " .. role.node)
    self:at_most_once("notify_repeated", self.notes:all("got", { place = role.place }))
  end
end

-- "A listener hears each change once per process. resync reports the changes that it missed."
function rules.maps(self)
  for _, role in ipairs(self:listeners("map")) do
    local last = self:last_process(role.node)
    if not self.notes:all("resync", { number = role.place, process = last })[1] then
      local sent = self:since_listening(role, self.notes:all("sent", { place = role.place }))
      self:settle("change_lost", self:without(sent, "got"), 0, "at the listener of " .. role.node)
    end
    for process = 1, last do
      self:at_most_once("change_repeated", self.notes:all("got", { place = role.place, process = process }))
    end
  end
  for _, note in ipairs(self.notes:all("called_after_off")) do
    self:broken("called_after_off", "%s calls a listener of p%d after its off", note.node, note.number)
  end
end

-- "A watch in holt.stash loses nothing." The node of a watch makes its changes, and reads the last ones at the end.
function rules.watches(self)
  for _, place in ipairs(self:places("watch")) do
    local sent = self.notes:all("sent", { place = place.id, process = self:last_process(place.node) })
    self:settle("watch_lost", self:without(sent, "got"), 0, "in the watch of p" .. place.id)
  end
end

-- The loop or the worker of a channel. A program that has shrunk may lack it.
local function consumer_of(self, place)
  if place.kind ~= "channel" then
    return lists.find_by(self.program.roles, "place", place.id)
  end
end

-- Such a worker is a loop in every second run of the script.
local function is_alternating(role)
  return role.form ~= nil and role.form.name == "alternating"
end

local function sender_of(self, note)
  return lists.find_by(self.program.roles, "part", tonumber(self.notes:all("sent_by", { number = note.number })[1].detail))
end

-- The tokens that one process has sent into a channel, and that have neither come out nor stay in it. The log counts a batch that is cut
-- off as one call, so its first token stands for the others.
local function missing_in_channel(self, place, process)
  local own = { place = place.id, process = process }
  local sent = self:without(self.notes:all("sent", own), "batched", own)
  local missing = self:without(sent, consumer_of(self, place) and "done" or "got", own)
  for _, count in ipairs(self.notes:all("end", { number = place.id, process = process })) do
    for _ = 1, tonumber(count.detail) do
      table.remove(missing)
    end
  end
  return missing
end

-- The sum of the counts that one process has logged for a channel.
local function logged_for(self, what, place, process)
  local made = self.notes:all("made", { number = place.id, process = process })[1]
  local sum = 0
  for _, note in ipairs(self.notes:all(what, { node = place.node, process = process })) do
    if made and note.detail:match("%.lua:(%d+): ") == made.detail then
      sum = sum + note.number
    end
  end
  return sum
end

-- "A channel carries work if it has workers or a running values() loop", or if "handlers send to it but never receive". Its lost values
-- get a warning. "Other leftovers are logged at info."
local function check_log(self, place, process)
  local where = "in the channel p" .. place.id
  local missing = missing_in_channel(self, place, process)
  local warned = logged_for(self, "warned_of_values", place, process)
  if consumer_of(self, place) then
    return self:settle("value_lost", missing, warned, where)
  end
  self:settle("value_lost", missing, warned + logged_for(self, "leftovers", place, process), where)
  local handlers = lists.filter(self.program.roles, function(role)
    local is_sender = role.forward and role.forward.place == place.id
    return is_sender and IS_HANDLER[role.kind]
  end)
  local from_handlers = lists.filter(missing, function(note)
    local sender = sender_of(self, note)
    return IS_HANDLER[sender.kind] and not is_alternating(sender)
  end)
  self:settle("value_lost", from_handlers, warned, where)
  if warned > 0 and not handlers[1] then
    self:broken("false_warning", "p%d carries no work, and gets a warning", place.id)
  end
end

-- "A reload or shutdown works it off before the on_stop hooks and again after them", and "a failed reload takes nothing" from a stashed
-- channel. A shutdown does not wait for a background task that still sends, and a failed reload cancels the workers of its own channels.
local function check_worked_off(self, place, process)
  local is_overdue = self.notes:all("overdue", { node = place.node, process = process })[1]
  local may_be_refused = self.program.has_failed_reload and not place.is_stashed
  if is_overdue or may_be_refused then
    return
  end
  local stop = self.seen.stops[place.node][process] or math.huge
  local due = lists.filter(self:without(self.notes:all("sent", { place = place.id, process = process }), "done"), function(note)
    local sender = sender_of(self, note)
    local is_awaited = IS_AWAITED[sender.kind] and not is_alternating(sender)
    return note.time < stop or is_awaited
  end)
  self:settle("not_worked_off", due, 0, "at the workers of p" .. place.id)
end

-- "workers limits the old and new calls together", and a stashed channel passes to the new script "in order".
local function check_calls(self, place, worker)
  local own = { place = place.id }
  for _, call in ipairs(self.notes:all("call", own)) do
    if tonumber(call.detail) > (worker.pool and worker.pool.size or 1) then
      self:broken("too_many_calls", "p%d has %s calls at once", place.id, call.detail)
    end
  end
  for _, note in ipairs(self.notes:all("batched", own)) do
    if tonumber(note.detail) > (worker.batch and worker.batch.size or 1) then
      self:broken("batch_too_large", "p%d has a batch of %s tokens", place.id, note.detail)
    end
  end
  if worker.pool or not place.is_stashed then
    return
  end
  local latest_began = 0
  for _, got in ipairs(self.notes:all("got", own)) do
    for _, sent in ipairs(self.notes:all("sent", { number = got.number })) do
      if sent.time + ROUNDING < latest_began then
        self:broken("value_overtaken", "token %d comes out after one that was sent later", got.number)
      end
      latest_began = math.max(latest_began, tonumber(sent.detail))
    end
  end
end

-- A reload lets a round end, "within drain_timeout". So does a stop, which also waits for an empty channel.
local function check_loop(self, place, process)
  local stop = self.seen.stops[place.node][process]
  local own = { place = place.id, process = process }
  local at_node = { node = place.node, process = process }
  local rounds = self.notes:all("got", own)
  if stop then
    table.remove(rounds)
  end
  self:settle("round_cut", self:without(rounds, "done"), self.notes:sum("warned_of_rounds", at_node), "at the end of a round")
  local is_clean_stop = stop and not self.notes:all("overdue", at_node)[1]
  if is_clean_stop and place.is_stashed then
    local earlier = lists.filter(self.notes:all("sent", own), function(note) return note.time < stop end)
    self:settle("stop_did_not_wait", self:without(earlier, "done"), 0, "after a stop")
  end
end

function rules.channels(self)
  for _, place in ipairs(lists.joined(self:places("channel"), self:places("looped"), self:places("worked"))) do
    local consumer = consumer_of(self, place) or {}
    for process = 1, self:last_process(place.node) do
      check_log(self, place, process)
      if consumer.kind == "loop" then
        check_loop(self, place, process)
      elseif consumer.kind == "worker" and not is_alternating(consumer) then
        check_worked_off(self, place, process)
      end
    end
    if consumer.kind == "worker" then
      check_calls(self, place, consumer)
    end
    local got = self.notes:all("got", { place = place.id })
    self:at_most_once("value_repeated", got)
    for _, note in ipairs(self:without(got, "sent")) do
      self:broken("failed_send_moved", "token %d comes out of a channel, but its send has not succeeded", note.number)
    end
  end
end

-- holt.stopping "returns "stop" during a shutdown, "reload" in old code for which a reload waits, and otherwise nil".
local function check_poller(self, role, process)
  local own = { number = role.part, process = process }
  local stop = self.seen.stops[role.node][process]
  local ended = self.notes:all("stopping", own)
  local left = #self.notes:all("polling", own) - #ended
  if left ~= (stop and 0 or 1) then
    self:broken("wrong_stopping", "%d pollers are left in process %d of %s", left, process, role.node)
  end
  for _, note in ipairs(ended) do
    local since_stop = note.time - (stop or math.huge)
    local expected = since_stop > 0 and "stop" or "reload"
    if note.detail ~= expected and math.abs(since_stop) > ROUNDING then
      self:broken("wrong_stopping", "a poller of %s is told '%s' in a %s", role.node, note.detail, expected)
    end
  end
end

function rules.pollers(self)
  for _, role in ipairs(self.program.roles) do
    for process = 1, role.kind == "poller" and self:last_process(role.node) or 0 do
      check_poller(self, role, process)
    end
  end
end

-- The tokens of a queue that have not reached the program, and are not in the queue.
local function missing_in_queue(self, place)
  local waiting = self:without(self.notes:all("sent", { place = place.id }), "got")
  return lists.filter(waiting, function(note) return not self.seen.stored[note.number] end)
end

-- "After unknown it may happen once": the program was told that a take may have removed or leased one token.
local function unknown_takes(self, place)
  return #self.notes:all("failed", { number = place.id, detail = "unknown" })
end

function rules.items(self)
  for _, place in ipairs(self:places("pop")) do
    local reported = unknown_takes(self, place) + self.notes:sum("warned_of_items")
    self:settle("item_lost", missing_in_queue(self, place), reported, "in queue p" .. place.id)
    local got = self.notes:all("got", { place = place.id })
    self:at_most_once("item_repeated", got)
    for _, note in ipairs(got) do
      if self.seen.stored[note.number] then
        self:broken("item_repeated", "token %d was popped, and is still in its queue", note.number)
      end
    end
  end
end

function rules.jobs(self)
  for _, place in ipairs(self:places("job")) do
    self:settle("job_lost", missing_in_queue(self, place), 0, "in queue p" .. place.id)
    local leased, spent = {}, {}
    for _, note in ipairs(self:without(self.notes:all("sent", { place = place.id }), "got")) do
      local job = self.seen.stored[note.number] or { attempts = 0 }
      if job.state == "leased" then
        table.insert(leased, note)
      elseif job.attempts > 0 then
        table.insert(spent, note)
      end
    end
    for _, note in ipairs(self.notes:all("got", { place = place.id })) do
      if tonumber(note.detail) > #self.notes:all("got", { number = note.number }) then
        table.insert(spent, note)
      end
    end
    local reported = unknown_takes(self, place)
    for _, note in ipairs(self.notes:all("warned_of_jobs")) do
      if note.detail:find(("queue 'p%d'"):format(place.id), 1, true) then
        reported = reported + note.number
      end
    end
    self:settle("lease_left", leased, reported, "under a lease that no task has")
    self:settle("attempt_used", spent, 0, "an attempt that no task has made")
  end
end

function rules.locks(self)
  for place, holders in pairs(self.seen.holders) do
    if holders[1] then
      self:broken("lock_left", "%s holds the lock p%d, and no task has it", holders[1], place)
    end
  end
  for _, note in ipairs(self.notes:all("warned_of_lock")) do
    self:broken("lock_left", "%s held the lock p%d without a task, until the garbage collector found it", note.node, note.number)
  end
  for node, count in pairs(self.seen.slots) do
    if count > 0 then
      self:broken("slot_left", "%d slots of %s are taken, and no task has them", count, node)
    end
  end
end

function rules.calls(self)
  for _, note in ipairs(self.notes:all("skipped")) do
    self:broken("function_skipped", "holt.all succeeds at %s without its function '%s'", note.node, note.detail)
  end
  for _, note in ipairs(self.notes:all("failed")) do
    if not EXPECTED[note.detail] then
      self:broken("call_failed", "a call at %s fails with '%s'", note.node, note.detail)
    end
  end
  if self.seen.is_stalled then
    self:broken("stalled", "a feeder or a taker never ends")
  end
end

---@param program table
---@param seen spec.Seen
---@return table<string, string> faults For each rule that is broken, one instance.
return function(program, seen)
  local self = setmetatable({ program = program, seen = seen, notes = read_notes(program.nodes, seen.outputs), faults = {} }, Judge)
  for _, name in ipairs(lists.keys(rules)) do
    rules[name](self)
  end
  return self.faults
end
