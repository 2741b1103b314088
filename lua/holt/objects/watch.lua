--- Watching a map: `for change in map:watch { … } do`, every change in order, from a revision on.
-- @module holt.objects.watch
local arguments = require("holt.util.arguments")
local backoff = require("holt.util.backoff")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local habits = require("holt.util.habits")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local scope = require("holt.script.scope")
local terms = require("holt.script.terms")
local watch_loop = require("holt.objects.watch_loop")

local M = {}

local CATCH_UP = 1 -- seconds
local BATCH = 1024 -- Changes that a loop gets before other tasks have a turn.
local RULES = {
  key = { "any" },
  prefix = { "string" },
  since = { "integer", min = 0 },
  resync = { "boolean" },
  timeout = { "seconds" },
}

-- The watches of a script that is ending. The collector must not take one before its unread changes are counted.
local closing = {} -- luacheck: ignore 241

---@class holt.Watch
---@field loops table<thread, holt.WatchLoop>
---@field began? integer It returns the changes after this revision. It is absent while an outage delays the first listing.
---@field era integer That of its revisions: see core.client_era.
---@field cluster_id? integer The cluster that its revisions come from. A restore from a backup changes the id, but not the era.
---@field unfetched integer The wanted changes after `next`, up to the revision `counted_upto`.
---@field ends_with_loop? boolean It was opened in the head of a `for` loop.
---@field is_replaced? boolean Its task has gone on to a newer watch from the same line.
---@field is_accounted_for? boolean At a reload its loop has caught up, or has warned of the rest.
---@field interrupted? integer The rounds that a reload has canceled without a wait.
---@field key_bytes? string The only key that it wants, encoded.
---@field is_raw? boolean It gives keys as bytes, and no values.
---@field waiter? table While a task waits for a change.
local Watch = {}
Watch.__index = Watch
Watch.__name = "holt.watch"
habits.no_table(Watch, "write: for change in watch do")

local function value_of(self, bytes, is_key)
  if not bytes then
    return nil
  elseif self.is_raw then
    return is_key and bytes or nil
  end
  return object.decoded(self.map[1], bytes, is_key)
end

local function is_wanted(self, key, key_bytes)
  if self.key_bytes then
    return key_bytes == self.key_bytes
  elseif self.is_raw or not self.prefix then
    return true
  end
  return type(key) == "string" and key:sub(1, #self.prefix) == self.prefix
end

local function add(self, type, key_bytes, old, new, revision)
  local key = value_of(self, key_bytes, true)
  if type ~= "clear" and not is_wanted(self, key, key_bytes) then
    return
  end
  if revision <= self.counted_upto then
    self.unfetched = self.unfetched - 1
  end
  if self.known and type == "clear" then
    self.known = {}
  elseif self.known then
    self.known[key_bytes] = new and revision or nil
  end
  self.waiting[#self.waiting + 1] = {
    type = type,
    key = key,
    old = value_of(self, old),
    value = value_of(self, new),
    revision = revision,
  }
end

-- Key, value and revision of each entry with the prefix, and the revision of that state.
local function read_entries(self)
  local next_entry, _, _, view, upto = must(core.object_pairs(self.map[1], true, self.prefix))
  local entries, _ <close> = {}, view
  for key_bytes, value, revision in next_entry do
    entries[#entries + 1], entries[#entries + 2], entries[#entries + 3] = key_bytes, value, revision
  end
  return entries, upto
end

-- A client that moves in the middle of the list may have to begin again.
local function list_entries(self)
  while true do
    local ok, entries, upto = pcall(read_entries, self)
    if ok then
      return entries, upto
    elseif not errors.is(entries) or entries.code ~= "compacted" then
      error(entries, 0)
    end
  end
end

-- Report how the listed entries differ from the changes already returned.
local function add_listing(self, entries, upto)
  local present = {}
  self.counted_upto = 0
  if not self.known then
    self.waiting[#self.waiting + 1] = { type = "reset", revision = upto }
  end
  self.known = self.known or {}
  for i = 1, #entries, 3 do
    local key_bytes, value, revision = entries[i], entries[i + 1], entries[i + 2]
    local key = value_of(self, key_bytes, true)
    if is_wanted(self, key, key_bytes) then
      present[key_bytes] = true
      if self.known[key_bytes] ~= revision then
        local type = self.known[key_bytes] and "update" or "insert"
        self.waiting[#self.waiting + 1] = { type = type, key = key, value = value, revision = revision }
        self.known[key_bytes] = revision
      end
    end
  end
  for key_bytes in pairs(self.known) do
    if not present[key_bytes] then
      add(self, "remove", key_bytes, nil, nil, upto)
    end
  end
  return upto
end

-- The requested changes are not retained, so the present entries take their place.
local function list_again(self)
  return add_listing(self, list_entries(self))
end

-- Try to begin a watch that has `resync` with the present entries.
local function try_first_listing(self)
  local ok, entries, upto = pcall(list_entries, self)
  if not ok then
    if self.timeout or not errors.is_transient(entries) then
      error(entries, 0)
    end
  elseif not self.began then -- Another task that reads this watch may have been faster.
    self.next = add_listing(self, entries, upto)
    self.is_listing = true
    watch_loop.set_began(self, self.next)
  end
end

-- The first read waits out an outage. A separate task makes the attempts, so that closing the watch ends the wait at once.
local function await_first_listing(self)
  local failure ---@type any
  local task = core.go_quiet(function()
    local pauses = backoff.new()
    local ok, err
    repeat
      pauses:sleep()
      ok, err = pcall(try_first_listing, self)
    until self.began or not ok
    failure = err
    self.gate:open()
  end)
  local suspended = loop.suspend(self)
  local _ <close> = defer(function()
    task:cancel()
    loop.resume(self, suspended)
  end)
  while not self.began and not self.is_over do
    if self.map.closed or not self.map.node:is_open() then
      return
    elseif failure then
      error(failure, 0)
    end
    self.gate:shut()
    self.gate:wait()
  end
  watch_loop.rejoin(self)
end

-- `since` lies ahead of this member. Once the member has caught up with the others, such a revision is from another cluster.
local function is_foreign(self)
  if not self.is_ahead or not self.map.node:barrier(CATCH_UP) then
    return false
  end
  local _, present = core.object_past(self.map[1])
  self.is_since_checked = type(present) == "number"
  if type(present) ~= "number" or present >= self.next then
    return false
  elseif not self.is_resyncing then
    local text = "map '%s': a watch waits for revision %d, and the cluster is at %d; if that revision comes from another cluster, "
      .. "watch with resync = true"
    core.log("warn", text:format(self.map.name, self.next, present))
  end
  return self.is_resyncing
end

-- Take what core.object_past gives for `self.next`; false if there are no changes.
local function take(self, list, upto)
  self.is_ahead = list and upto < self.next and not self.is_since_checked
  if list == nil then
    error(upto, 0)
  elseif list and upto < self.next then
    if not is_foreign(self) then
      return false -- this member has not applied that revision yet
    end
    self.next, self.is_listing = list_again(self), true
  elseif not list and not self.is_resyncing then
    local text = "map '%s': the changes after revision %d are not kept any more; the oldest to begin from is %d"
    local err = errors.new("compacted", text:format(self.map.name, self.next, upto))
    err.revision = upto
    error(err, 0)
  elseif not list then
    self.next, self.is_listing = list_again(self), true
  else
    for i = 1, #list, 5 do
      add(self, list[i], list[i + 1], list[i + 2], list[i + 3], list[i + 4])
    end
    self.is_whole = upto == self.next -- one call returns a limited number of changes
    self.next = upto
  end
  return #self.waiting > 0
end

-- A backlog never makes the loop wait, so it lets other tasks run now and then.
local function take_turn(self)
  self.unpaused = self.unpaused + 1
  if self.unpaused >= BATCH and coroutine.isyieldable() then
    self.unpaused = 0
    core.sleep(0)
  end
end

---The next change; waits for it. nil once the watch or the map is closed, or nothing came within `timeout`.
---@return holt.Change|nil
function Watch:__call(_, control)
  if control == loop.FIRST then
    loop.enter(self, self)
  end
  local own = self.loops[coroutine.running()]
  if own then
    own:end_round()
  end
  if control == nil or control == loop.FIRST then -- A loop over a variable begins with nil.
    if debug.getinfo(1, "n").name == "for iterator" then
      self.ends_with_loop = control == loop.FIRST
      own = watch_loop.begin(self, debug.getinfo(2, "flS"))
    else
      own = watch_loop.poll(self)
    end
    if own then
      own:await_formers()
    end
  end
  core.before_take()
  scope.await_active()
  take_turn(self)
  if not self.began then
    local _ <close> = own
    await_first_listing(self)
    if not self.began then
      return nil
    end
  end
  local deadline = self.timeout and core.now() + self.timeout or math.huge
  if own and own.is_ending then
    own:stop_if_finished()
  end
  while self.at > #self.waiting do
    local _ <close> = own
    self.waiting, self.at, self.revision, self.is_listing = {}, 1, self.next, false
    if self.is_over or self.map.closed then
      return nil
    end
    local is_ending = own and own.is_ending
    self.map.watches:advance(self, is_ending and watch_loop.ENDING_WAIT or math.max(0, deadline - core.now()))
    if own and own.is_ending then
      own:stop_if_finished()
    end
    if core.now() >= deadline and self.at > #self.waiting then
      self.revision = self.next
      if own then
        own:time_out()
      end
      return nil
    end
  end
  local change = self.waiting[self.at]
  self.at = self.at + 1
  local following = self.waiting[self.at]
  if not following then
    self.revision = self.next
  elseif not self.is_listing and following.revision > change.revision then
    self.revision = change.revision
  end
  if own then
    own:begin_round(change)
  end
  return change
end

-- A watch is a subscription of the node until it is closed or collected.
local function let_go(self)
  for _, each in pairs(self.loops) do
    each:end_round()
  end
  if self.is_counted then
    self.is_counted = false
    core.subscriptions_add(self.map.node, -1)
  end
end

Watch.__gc = let_go

---End the watch; a task that waits in it gets nil.
function Watch:close()
  if self.is_over then
    return false
  end
  self.is_over = true
  let_go(self)
  scope.remove(self)
  closing[self] = nil
  self.gate:open()
  return true
end

Watch.__close = Watch.close

local WATCH = scope.kind({
  name = "watch",
  drain = function(self)
    closing[self] = true
  end,
  close = function(self, reason)
    closing[self] = nil
    if reason == "refused" then
      self:close()
    elseif reason == "reload" and not scope.is_stashed(self) then -- else it ends with its map
      watch_loop.warn_of_unread(self)
      self:close()
    end
  end,
  dismiss = function(self)
    core.go_quiet(self.close, self) -- A canceled loop must get its cancellation first, or that would interrupt its cleanup.
  end,
})

-- The bytes of the option `key`, and the prefix by which a member filters the changes.
---@param map holt.Map
---@param opts { key?: any, prefix?: string }
---@return string|nil key_bytes
---@return string|nil prefix
local function filter_of(map, opts)
  local key = opts.key
  if key == nil then
    return nil, opts.prefix
  elseif opts.prefix then
    arguments.refuse("map:watch", "give 'key' or 'prefix', not both")
  elseif key ~= key then
    arguments.refuse("map:watch", "option 'key' is not a number (NaN)")
  end
  object.check_key(map, "watch", key) -- An outage does not matter here, because a watch stores no key.
  local has_prefixes = map.spec.key == codecs.msgpack or map.spec.key == codecs.raw
  local is_prefix = has_prefixes and type(key) == "string"
  return must(core.object_encode(map[1], key, true)), is_prefix and key or nil
end

---Watch a map. `since`: changes after that revision, by default from the present on; `key`: only that key; `prefix`: only keys with that
---prefix; `resync`: if the requested changes are not retained, list the present entries instead of raising an error.
---@param map holt.Map
---@param opts? { key?: any, prefix?: string, since?: integer, resync?: boolean, timeout?: number }
---@return holt.Watch
function M.new(map, opts)
  opts = options.check("map:watch", opts, RULES)
  local key_bytes, prefix = filter_of(map, opts)
  must(core.subscription_room(map.node))
  map.watches = map.watches or map.node.backend.watches(map)
  local self = setmetatable({
    map = map,
    era = core.client_era(map.node),
    cluster_id = core.cluster_id(map.node),
    key = opts.key,
    key_bytes = key_bytes,
    prefix = prefix,
    has_looked = not opts.since,
    timeout = opts.timeout,
    is_resyncing = opts.resync,
    known = opts.resync and not opts.since and {} or nil,
    waiting = {},
    at = 1,
    unpaused = 0,
    counted_upto = 0,
    unfetched = 0,
    gate = core.gate(),
  }, Watch)
  local _ <close> = watch_loop.register(self)
  core.subscriptions_add(map.node, 1)
  self.is_counted = true
  scope.add(WATCH, self, map.node)
  terms.adopt(WATCH, self)
  map.node.backend.follow(map)
  if opts.since then
    self.next = opts.since
    watch_loop.set_began(self, self.next)
  elseif opts.resync then
    self.next = 0
    try_first_listing(self)
  else
    scope.note_listener(map.node, "%s", self.family.subject)
    self.next = select(2, must(core.object_past(map[1])))
    watch_loop.set_began(self, self.next)
  end
  self.revision = opts.since or (opts.resync and 0) or self.next
  return self, nil, loop.FIRST -- leaving the loop closes the watch
end

---A watch for holt's own use that decodes nothing: its changes have their keys as bytes, and no values.
---@param map holt.Map
---@param since? integer
---@return holt.Watch
function M.raw(map, since)
  local self = map:watch({ since = since })
  self.is_raw = true
  return self
end

object.finish(Watch, "watch", "gate")

M.Watch, M.CATCH_UP, M.add, M.take = Watch, CATCH_UP, add, take -- for `advance` of what the watches wait in

return M
