--- The relay's answers to the waits that are about to time out: see holt.workflow.store.outbox_asks. An ask wakes the relay. Once it has
-- relayed all that was committed before the ask's time, one write answers all such asks of a workflow. Without an ask it writes nothing.
-- All functions raise error tables.
-- @module holt.outbox.answers
local asks = require("holt.workflow.store.outbox_asks")
local core = require("holt.core")
local effects = require("holt.outbox.effects")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local sql = require("holt.outbox.sql")
local store = require("holt.workflow.store")

local M = {}

local LATEST = { linearizable = true } -- An answer also counts for a run whose start this node has not applied yet.

---@class holt.outbox.Feed
---@field store holt.workflow.Store
---@field is_asked boolean It may have an ask.
---@field watching? holt.Task

---@class holt.outbox.Answers
---@field relay holt.outbox.Relay
---@field feeds table<string, holt.outbox.Feed> By workflow.
local Answers = {}
Answers.__index = Answers

---@param outbox holt.outbox.Handle
---@param feed holt.outbox.Feed
local function watch(outbox, feed)
  local changes <close> = feed.store.runs:watch({ prefix = asks.prefix(outbox.name), resync = true })
  for change in changes do
    if change.value then
      feed.is_asked = true
      outbox:_wake()
    end
  end
end

---The feed of a workflow. If its watch has failed, this starts it again.
---@param workflow string
---@return holt.outbox.Feed
function Answers:feed(workflow)
  local feed = self.feeds[workflow] or { store = store.open(self.relay.node, workflow) }
  self.feeds[workflow] = feed
  if not feed.watching then
    feed.is_asked = true
    feed.watching = core.go_uncounted(function()
      pcall(watch, self.relay.outbox, feed)
      feed.watching = nil
    end)
  end
  return feed
end

---A signal may still be set aside for a run that a script has started since. Relay it before that run's wait times out.
---@param relay holt.outbox.Relay
---@param of holt.workflow.Store
---@param only_signals? boolean
local function retry_signals(relay, of, only_signals)
  local lanes = {} ---@type table<string, string> By the key of a head.
  for name in pairs(relay.lanes.by_name) do
    local id = effects.run_of_lane(name, of.name)
    if id then
      lanes[store.head_key(id)] = name
    end
  end
  for key in pairs(next(lanes) and must(of.runs:get_all(lists.keys(lanes), LATEST)) or {}) do
    relay.lanes:hurry(lanes[key])
  end
  while relay.lanes:is_hurried() do
    relay:retry(only_signals)
  end
end

---The database learns of an answer first, so that it can tell a restored cluster.
---@param relay holt.outbox.Relay
---@param read holt.outbox.Read
local function store_in_database(relay, read)
  relay.answered_at = relay.answered_at or must(relay.db:query(sql.ANSWERED))[1].at
  if relay.answered_at and relay.answered_at ~= read.at then
    must(relay.db:execute(sql.ANSWER, read.at, read.number))
    relay.answered_at = read.at
  end
end

---@param relay holt.outbox.Relay
---@param feed holt.outbox.Feed
---@param read? holt.outbox.Read Its rows are relayed.
---@param only_signals? boolean
local function answer(relay, feed, read, only_signals)
  local runs, name, fence = feed.store.runs, relay.name, relay.state.fence
  local read_at = read and read.at or 0
  feed.is_asked = false
  local first = must(runs:page({ prefix = asks.prefix(name), limit = 1 })).entries[1]
  local note = (must(runs:get(asks.NOTES)) or {})[name] or {}
  local has_answer = first ~= nil and first.value.time < read_at
  if has_answer then
    retry_signals(relay, feed.store, only_signals)
    store_in_database(relay, assert(read))
  end
  if has_answer or note.fence ~= fence then
    relay:update({ read = relay.outbox._read }, function(t)
      asks.announce(t, runs, name, fence, has_answer and read_at or nil)
    end)
  end
  if first and asks.wake(feed.store, name, read_at) then
    feed.is_asked = true
  end
end

---Answer the asks that this read covers, and show the other waits that the relay is at work.
---@param read? holt.outbox.Read
---@param reached integer The signals up to this number are relayed, or have to wait.
---@param only_signals? boolean The state is full.
function Answers:give(read, reached, only_signals)
  if read and read.number > reached then
    read = nil
  end
  for _, workflow in ipairs(self.relay.state.feeds) do
    local feed = self:feed(workflow)
    if feed.is_asked then
      answer(self.relay, feed, read, only_signals)
    end
  end
end

function Answers:__close()
  for _, workflow in ipairs(lists.keys(self.feeds)) do
    local watching = self.feeds[workflow].watching
    if watching then
      watching:cancel()
    end
  end
end

---@param relay holt.outbox.Relay
---@return holt.outbox.Answers
function M.new(relay)
  return setmetatable({ relay = relay, feeds = {} }, Answers)
end

return M
