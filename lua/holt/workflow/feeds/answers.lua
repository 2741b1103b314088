--- How a member of a journal's group answers the waits that are about to time out: see holt.workflow.store.outbox_asks.
--
-- It has one task for each workflow that the group feeds. At an ask, the task notes where this node's journal ends. It answers once the
-- group has handled all entries up to there. Any member may answer, so this needs no turn of its own.
-- @module holt.workflow.feeds.answers
local asks = require("holt.workflow.store.outbox_asks")
local backoff = require("holt.util.backoff")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local feeds = require("holt.journal.feeds")
local must = require("holt.util.must")
local places = require("holt.journal.place")
local producer = require("holt.workflow.store.producer")
local quota = require("holt.cluster.quota")
local records = require("holt.workflow.feeds.records")
local store = require("holt.workflow.store")

local M = {}

local LATEST = { linearizable = true }
local GRACE = 1.2 -- Times `backoff_max`: the nodes that write the journal have dialed again by then.
local WRITABLE_POLL = 1 -- Seconds between two checks of a journal that cannot write, while an ask waits.
local TICK = 0.001 -- seconds; an answer must be later than its ask
local HELD = "%s: journal '%s': the cluster was restored, so group '%s' holds the timeouts of workflow '%s'. When the nodes that write "
  .. "this journal are back, run: holt journal release %s"
local FAILING = "%s: journal '%s': group '%s' cannot let the waits of workflow '%s' time out: %s"

---@class holt.workflow.Feed
---@field member holt.GroupMember
---@field store holt.workflow.Store
---@field answers_from number The `core.now()` at which the grace period ends.
---@field has_noted_grace? boolean The group's note tells when the grace period after the start ends.
---@field is_changed? boolean There is a new ask, or the notes have changed.
---@field failure? any Why a watch has ended.
---@field held_in? string The cluster whose hold was logged.

---The end of the journal at some time.
---@class holt.workflow.FeedGoal
---@field position integer
---@field time number

---@param node holt.Node
---@return number seconds
local function grace_of(node)
  local given = node:settings().backoff_max
  if given then
    return GRACE * given.value
  end
  return GRACE * core.node_defaults().backoff_max
end

---@param feed holt.workflow.Feed
---@param watch holt.Watch
local function follow(feed, watch)
  local _, raised = pcall(function()
    for change in watch do
      if change.value or change.key == asks.NOTES or not change.key then -- A removed ask needs no answer.
        feed.is_changed = true
        feed.member.changed:wake_all()
      end
    end
  end)
  feed.failure = raised or errors.new("closed", "the map of runs is closed")
  feed.member.changed:wake_all()
end

---The group's record, unless the group feeds the workflow no more.
---@param feed holt.workflow.Feed
---@param t? holt.Txn
---@return holt.FeedRecord|nil
local function read_record(feed, t)
  local map, key = feeds.map(feed.store.node), feeds.PREFIX .. feed.member.name
  local record
  if t then
    record = t:get(map, key)
  else
    record = must(map:get(key, LATEST))
  end
  if record and record.workflows[feed.store.name] then
    return record
  end
  return nil
end

---Put the note back if a worker of 0.9.0 has withdrawn it, or an import has left it out.
---@param feed holt.workflow.Feed
local function keep_note(feed)
  local of = feed.store
  local name = feed.member.name
  if (must(of.runs:get(asks.NOTES)) or {})[name] then
    return
  end
  must(of.node:txn(function(t)
    local record = read_record(feed, t)
    if record then
      records.put_note(t, of, name, record)
    end
  end))
end

---Tell operators that the group is present, although it answers no ask yet.
---@param feed holt.workflow.Feed
local function note_grace(feed)
  local of = feed.store
  local remaining = feed.answers_from - core.now()
  if remaining > 0 and not feed.has_noted_grace then
    local fields = { answers_at = clock.now(of.node) + remaining }
    must(of.node:txn(function(t) asks.note(t, of.runs, feed.member.name, fields) end))
  end
  feed.has_noted_grace = true
end

---The seconds until the group may begin to answer the oldest ask. Without an ask, or after a restore, only a change can end that wait.
---@param feed holt.workflow.Feed
---@param record holt.FeedRecord
---@return number
local function delay_of(feed, record)
  local of = feed.store
  local log = feed.member.handler.log
  local cluster = records.cluster_of(of.node)
  if record.cluster ~= cluster then
    if feed.held_in ~= cluster then
      feed.held_in = cluster
      core.log("warn", HELD:format(of.node.name, log.name, record.group, of.name, log.name))
    end
    return math.huge
  end
  local first = must(of.runs:page({ prefix = asks.prefix(feed.member.name), limit = 1 })).entries[1]
  if not first then
    return math.huge
  elseif core.journal_is_writable(log[1]) == false then
    -- The journal takes no entries, as if this node were down. So the writers get a whole grace period once it has recovered.
    feed.answers_from = core.now() + WRITABLE_POLL + grace_of(of.node)
    return WRITABLE_POLL
  end
  return math.max(feed.answers_from - core.now(), first.value.time + TICK - clock.now(of.node))
end

---After a restore, the position of a client that has stayed up is void until its next turn.
---@param member holt.GroupMember
---@param goal? holt.workflow.FeedGoal
---@return boolean
local function has_reached(member, goal)
  if not goal or member.position < goal.position then
    return false
  end
  return member.history == places.history_of(member.handler.log)
end

---@param feed holt.workflow.Feed
---@param goal holt.workflow.FeedGoal
local function answer(feed, goal)
  local of = feed.store
  local name = feed.member.name
  local _, is_answered = must(of.node:txn(function(t)
    local record = read_record(feed, t)
    local is_released = record ~= nil and record.cluster == records.cluster_of(of.node)
    local may_answer = is_released and has_reached(feed.member, goal)
    if may_answer then
      asks.announce(t, of.runs, name, nil, goal.time)
    end
    return may_answer
  end))
  if is_answered then
    asks.wake(of, name, goal.time)
  end
end

---Answer the asks. If the group is forgotten, this waits for its next note. It ends only by raising an error table.
---@param feed holt.workflow.Feed
local function serve(feed)
  local member = feed.member
  local of = feed.store
  local new_asks <close> = of.runs:watch({ prefix = asks.prefix(member.name), resync = true })
  local notes <close> = of.runs:watch({ prefix = asks.NOTES, resync = true })
  local tasks = { core.go_uncounted(follow, feed, new_asks), core.go_uncounted(follow, feed, notes) }
  local _ <close> = defer(function()
    tasks[1]:cancel()
    tasks[2]:cancel()
  end)
  local _ <close> = quota.use_reserve()
  local goal ---@type holt.workflow.FeedGoal|nil
  while not feed.failure do
    feed.is_changed = false
    local record = read_record(feed)
    local delay = math.huge
    if record then
      keep_note(feed)
      note_grace(feed)
      delay = delay_of(feed, record)
    end
    if delay > 0 then
      goal = nil
    elseif not goal then
      goal = { position = select(2, must(core.journal_bounds(member.handler.log[1]))), time = clock.now(of.node) }
    end
    local deadline = math.huge
    if not goal then
      deadline = core.now() + math.max(delay, TICK)
    end
    member.changed:wait_until(function() return feed.is_changed or feed.failure or has_reached(member, goal) end, deadline)
    if goal and has_reached(member, goal) then
      answer(feed, goal)
      goal = nil
    end
  end
  error(feed.failure, 0)
end

---@param member holt.GroupMember
---@param workflow string
local function keep_serving(member, workflow)
  local log = member.handler.log
  local pauses = backoff.new()
  local reported ---@type string|nil
  local _ <close> = defer(function() member.answerers[workflow] = nil end)
  local function begin()
    local of = store.open(log.node, workflow)
    if not producer.needs_member({ node = log.node, store = of } --[[@as any]], "write") then
      serve({ member = member, store = of, answers_from = log.node._first_group_at + grace_of(log.node) })
    end
  end
  while true do
    local ok, err = pcall(begin) ---@type boolean, any
    if ok or not log.node:is_open() or errors.has_code(err, "canceled") then
      return
    elseif not errors.is_transient(err, "closed") and reported ~= tostring(err) then
      reported = tostring(err)
      core.log("warn", FAILING:format(log.node.name, log.name, member.handler.group, workflow, reported))
    end
    pauses:sleep()
  end
end

---Start a task that answers each of these workflows, unless the member has one.
---@param member holt.GroupMember
---@param workflows string[]
function M.start(member, workflows)
  for _, workflow in ipairs(workflows) do
    if not member.answerers[workflow] then
      member.answerers[workflow] = core.go_uncounted(keep_serving, member, workflow)
    end
  end
end

return M
