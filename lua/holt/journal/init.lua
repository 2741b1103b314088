--- Journals: durable, signed events that every holder ends up with. The work is done by runtime/journal; this module opens
-- them, checks what is given, and gives entries to handlers and readers.
-- @module holt.journal
local arguments = require("holt.util.arguments")
local authors = require("holt.journal.authors")
local closing = require("holt.util.closing")
local cluster_settings = require("holt.cluster.settings")
local core = require("holt.core")
local emitter = require("holt.script.emitter")
local equal_by = require("holt.util.equal_by")
local errors = require("holt.errors")
local gaps = require("holt.journal.gaps")
local group_retention = require("holt.journal.group_retention")
local habits = require("holt.util.habits")
local handlers = require("holt.journal.handlers")
local ids = require("holt.journal.ids")
local log_limit = require("holt.script.log_limit")
local loop = require("holt.util.loop")
local options = require("holt.util.options")
local peers = require("holt.journal.peers")
local reader = require("holt.journal.reader")
local scope = require("holt.script.scope")
local settings = require("holt.journal.settings")
local stalls = require("holt.journal.stalls")
local tables = require("holt.util.tables")
local timed = require("holt.util.timed")
local unsendable = require("holt.util.unsendable")

local M = {}

local RULES = {
  schema = { "string|table" },
  codec = { "string|table" },
  authors = { "list" },
  fetch = { "boolean" },
  keep = { "table" },
  max_entry_bytes = { "integer", min = 8192, max = 4 * 1024 * 1024 },
  announce = { "boolean" },
  redial = { "boolean" },
  timeout = { "seconds" },
}
local KEEP_RULES = {
  time = { "seconds" },
  entries = { "integer", min = 1 },
  bytes = { "integer", min = 1 },
  confirmed_by = { "string|list" },
}
local EMIT_RULES = {
  holders = { "integer", min = 0, max = 1000 },
  majority = { "boolean" },
  timeout = { "seconds" },
  key = { "string" },
  id = { "string" },
  raw = { "boolean" },
}
local RELEASE_RULES = { forget = { "boolean" }, timeout = { "seconds" } }
local VERIFY_RULES = { progress = { "function" }, timeout = { "seconds" } }
local EVENTS = {
  "ready",
  "error",
  "skipped",
  "refused",
  "forked",
  "truncated",
  "gap",
  "damaged",
  "mended",
  "synced",
  "disk_error",
  "closed",
}
local VERIFY_BATCH = 256
local OPEN_PAUSE, LOCK_WAIT = 0.02, 5 -- seconds between two attempts to open; of waiting for another program's lock

---@class holt.Log
---@field id string The public key of the data directory, 64 hexadecimal digits.
---@field events holt.Emitter
---@field messages table<string, { encode: function, decode: function }>
---@field private run integer|nil The run of the script that opened it.
---@field handlers table[] Those of `on` and `once`.
---@field settings table The checked options.
---@field mending holt.WaitQueue|nil Readers wait there for damaged entries.
local Log = {}
Log.__index = Log
habits.no_table(Log, "read it with: for entry in log:read() do")
equal_by(Log, 1)

--- Writing -----------------------------------------------------------------------------------------------------------

local emit = core.journal_emit

---Write an entry: its hash once it is on the disk, and with `holders = n` at so many others. A message that the schema
---refuses: nil and an error (`schema`) that names the field.
function Log:emit(name, message, opts)
  core.note_send("log:emit")
  arguments.expect("log:emit", name, "string", "the name of a message")
  local encode = name == "EventPeer" and peers.is_announcement(message) and self.codecs.encode or self.codecs.encode_users
  if type(opts) == "table" and opts.raw == true then
    arguments.expect("log:emit", message, "string", "bytes, a string")
    encode = self.codecs.pass_on
  end
  local bytes, full = encode(self.codecs, name, message)
  if not bytes then
    return unsendable.pass(nil, full)
  elseif opts == nil then
    return unsendable.pass(emit(self[1], full, bytes))
  end
  options.check("log:emit", opts, EMIT_RULES)
  reader.check_key(opts.key, "log:emit")
  local timeout = opts.timeout
  local waits_for_others = opts.majority or (opts.holders or 0) > 0
  if waits_for_others and not timeout then
    timeout = self.node.cluster_settings.request_timeout
  end
  if opts.id then
    return unsendable.pass(ids.emit(self, full, bytes, opts, timeout))
  end
  return unsendable.pass(emit(self[1], full, bytes, opts.holders, timeout, opts.key, opts.majority))
end

--- Handling and reading ----------------------------------------------------------------------------------------------

---Run `f(message, entry)` for each entry of that name from now on; with `{ cursor = … }` from where it stopped.
function Log:on(name, f, opts)
  return handlers.add(self, "on", name, f, opts)
end

---The same, for the next entry only.
function Log:once(name, f, opts)
  return handlers.add(self, "once", name, f, opts)
end

---Take a handler away; without one all of that name. Whether there was one.
function Log:off(name, f)
  options.surplus_options("log:off", f)
  return handlers.remove(self, name, f)
end

---Read entries: `for entry in log:read { from = "start", follow = true, cursor = "audit" } do`.
function Log:read(opts)
  return reader.new(self, opts, "log:read"), nil, loop.FIRST
end

---The entry of this hash, or nil and an error (`not_found`).
function Log:get(hash)
  if type(hash) ~= "string" or #hash ~= 64 or hash:find("%X") then
    error("log:get: a hash must be a string of 64 hexadecimal digits", 2)
  end
  local position, err = core.journal_find(self[1], hash)
  if not position then
    return nil, err
  end
  local list, _, problem = core.journal_read(self[1], position, 1, nil, position + 1)
  if not list or problem then
    return nil, problem or _
  elseif not list[1] then
    return errors.fail("not_found", "this hash belongs to an internal entry of the journal, not to an event")
  end
  return reader.decode(self, setmetatable(list[1], { __name = "holt.entry", __tostring = reader.entry_text }))
end

---Where the cursor stands: the position of the next entry it wants; nil when there is none of this name. With a second
---argument it is set: to a position, "start", "now", a hash, { time = t } or { author = a, sequence = n }.
function Log:cursor(name, where)
  if type(name) ~= "string" or name == "" or #name > 255 then
    error("log:cursor: the name of a cursor must be a string of 1 to 255 bytes", 2)
  elseif where == nil then
    return core.journal_cursor(self[1], name)
  end
  local position, err = reader.resolve(self, where, "log:cursor")
  if not position then
    return nil, err
  end
  local ok, closed = core.journal_set_cursor(self[1], name, position)
  return ok and position, closed
end

---Remove the place of a group that is out of use.
function Log:drop_place(name, given)
  return require("holt.journal.drop_place")(self, name, given)
end

---After a restore: let the waits time out again that this journal's groups hold.
function Log:release(opts)
  opts = options.check("log:release", opts, RELEASE_RULES)
  if not self.node.cluster_settings.has_cluster then
    arguments.refuse("log:release", "only groups hold timeouts, and they need a cluster")
  end
  return require("holt.objects.object").caught(pcall(self.node._feeds().release, self.node, self.name, opts))
end

---Let cursors and groups give up the entries up to this position that they cannot read, and let handlers give up those at
---which they are failing now. True and the number of handlers and readers that were waiting.
function Log:skip(position)
  if math.type(position) ~= "integer" or position < 1 then
    arguments.refuse("log:skip", "a position must be a whole number of 1 or more, not %s", tostring(position))
  end
  local after, err = reader.resolve(self, "now", "log:skip")
  if not after then
    return nil, err
  elseif position >= after then
    return errors.fail("not_found", ("log:skip: there is no position %d, this journal ends at %d"):format(position, after - 1))
  end
  return true, handlers.skip(self, position) + stalls.skip(self, position)
end

--- Messages ----------------------------------------------------------------------------------------------------------

---Give messages codecs of your own: a name and one, a table by name, or a list of { name = …, codec = … }. Returns the
---journal, so that calls chain. A second one for a message is a mistake, unless { replace = true }.
function Log:register_codec(...)
  local problem = self.codecs:try_register(...)
  if problem then
    error("log:register_codec: " .. problem, 2)
  end
  return self
end

--- Looking -----------------------------------------------------------------------------------------------------------

---Every author's newest entry: { author, sequence, hash, holder, node, horizon, forked, proof, self }, sorted by author. Two
---holders with equal heads hold the same entries; of an author marked `forked`, in the branch that is longest.
function Log:heads()
  local list, err = core.journal_authors(self[1])
  if not list then
    return nil, err
  end
  return tables.sort_by(list, "author")
end

---Figures: see docs/use/journal.md.
function Log:stats()
  local stats, err = core.journal_status(self[1])
  if not stats then
    return nil, err
  end
  stats.stalls = stalls.list(self)
  return stats
end

---Look at every entry: bytes, hash, links to what came before, signatures. True and how many; nil and an error
---(`corrupt`) whose `damaged` lists the positions.
function Log:verify(opts)
  local given = options.check("log:verify", opts, VERIFY_RULES)
  local progress, deadline = given.progress, core.now() + (given.timeout or math.huge)
  local first, last = core.journal_bounds(self[1])
  if not first then
    return nil, last
  end
  local position, damaged, failure = first, {}, nil
  while true do
    local after, is_end, err = core.journal_verify(self[1], position, VERIFY_BATCH)
    if not after then
      return nil, is_end
    elseif err and err.code ~= "corrupt" then
      return nil, err
    elseif err then
      failure = failure or err
      damaged[#damaged + 1] = after - 1
    end
    position = math.max(after, position)
    if progress then
      progress(position - first, math.max(last, position) - first)
    end
    if is_end then
      break
    elseif core.now() >= deadline then
      local late = errors.new("timeout", ("log:verify has reached position %d of %d within %g s"):format(position, last, given.timeout))
      late.cause = failure
      return nil, late
    end
    core.sleep(0)
  end
  if failure then
    failure.damaged, failure.position = damaged, damaged[1]
    return nil, failure
  end
  local stats = core.journal_status(self[1])
  local labels = stats and stats.next - stats.first - stats.entries or 0
  return true, position - first - labels
end

---Give the disk back what deleted entries took: the file of all journals of this data directory is written anew, and
---needs room beside the old one meanwhile. Reading goes on, emits wait. How many bytes; or nil and an error: nothing was
---changed (`disk_full`: no room for the new file).
function Log:compact(opts)
  return timed.call("log:compact", arguments.trailing_timeout("log:compact", opts), core.journal_compact, self[1])
end

---Wait until the journal is open and live.
function Log:ready(timeout)
  arguments.timeout("log:ready", timeout)
  if self.closed then
    return errors.fail("closed", ("the journal '%s' is closed"):format(self.name))
  end
  return true
end

---Addresses that are dialled at each start, because a connection to them stood once.
function Log:known_peers()
  return peers.known(self)
end

--- Life --------------------------------------------------------------------------------------------------------------

-- Handlers and readers end; nothing more is taken.
local function end_use(self)
  self.closed = true
  self.node.journals_open[self.name] = nil
  handlers.close(self)
  stalls.wake(self)
end

---Take nothing more, wait until what was emitted is answered, close. False when it was closed already.
function Log:close(opts)
  local timeout = arguments.trailing_timeout("log:close", opts)
  if self.closed then
    return false
  end
  end_use(self)
  return timed.call("log:close", timeout, closing.complete, function()
    core.journal_close(self[1])
    self.events:fire("closed")
    return true
  end)
end

function Log:__close()
  self:close()
end

function Log:__tostring()
  return ("holt.journal ('%s' of %s)"):format(self.name, self.node.name)
end

local function check_confirmers(names, node)
  if #names == 0 and names.majority ~= true then
    return "'confirmed_by' needs the name of at least one node, or { majority = true }"
  elseif #names > 1 and node.backend.has_one_link then
    return "'confirmed_by' needs a link to each of its nodes at the same time, and a client has one link; name one, "
      .. "or write { majority = true }"
  end
  for _, name in ipairs(names) do
    if name == "" or #name > 64 or name:find("%c") then
      return ("'confirmed_by' takes names of nodes (1 to 64 bytes), not %q"):format(name)
    elseif name == node.name then
      return ("'confirmed_by' takes names of other nodes, and '%s' is this node"):format(name)
    end
  end
end

local function check(node, name, given)
  if type(name) ~= "string" or name == "" or #name > 255 or name:find("[%c/]") then
    arguments.refuse("node:journal", "invalid name: a name is a string of 1 to 100 bytes without slashes and control characters, got %s",
      type(name) == "string" and ("%q"):format(name) or type(name))
  end
  given = options.check("node:journal", given, RULES)
  local problem = given.keep and options.problems(given.keep, KEEP_RULES)
  local confirmers = not problem and settings.confirmers(given.keep)
  if confirmers then
    problem = check_confirmers(confirmers, node)
  end
  if problem then
    arguments.refuse("node:journal", "option 'keep': %s", problem)
  elseif given.fetch == false and given.authors then
    arguments.refuse("node:journal", "with fetch = false a journal receives no entries from other nodes; leave out the option 'authors'")
  end
  problem = authors.problem(node, given.authors)
  if problem then
    arguments.refuse("node:journal", "%s", problem)
  end
  return given
end

-- Only this task waits for the store, or for another program's lock. Nothing if the journal is open, or another task opens it meanwhile.
local function open_box(node, name, given)
  local deadline = core.now() + LOCK_WAIT
  local began = core.now()
  local config = settings.config(name, given, true)
  while not node.journals_open[name] do
    local box, err = core.journal_open(node, config)
    if box or (err.code ~= "busy" and err.code ~= "again") then
      return box, err
    elseif given.timeout and core.now() - began >= given.timeout then
      return errors.fail("timeout", ("the journal '%s' has not opened within %g s: %s"):format(name, given.timeout, err.message))
    elseif err.code == "busy" then
      deadline = core.now() + LOCK_WAIT
    elseif core.now() > deadline then
      return errors.fail("locked", err.message)
    end
    core.sleep(OPEN_PAUSE)
  end
end

---Remove the remembered peers of a journal that is not open. This needs neither its codec nor its schema.
---@param node holt.Node
---@param name string
---@return string[]|nil addresses
---@return holt.Error? err
function M.forget_peers(node, name)
  local box, err = open_box(node, name, {})
  if not box then
    return nil, err
  end
  local addresses = peers.forget_all(box)
  core.journal_close(box)
  return addresses
end

---Open a journal of a node, or give the one that is open.
---@param node holt.Node
---@param name string
---@param given table|nil
---@param addresses string[] Where others reach the node.
---@return holt.Log|nil
---@return holt.Error?
function M.open(node, name, given, addresses)
  given = check(node, name, given)
  local box, err = open_box(node, name, given)
  given = tables.merged(given) -- The script may change its table.
  given.timeout = nil -- It belongs to this call, not to the journal.
  local log = node.journals_open[name]
  if log then
    return require("holt.journal.reopen")(log, given, addresses)
  end
  if not box then
    err.message = cluster_settings.advise(assert(err))
    return nil, err
  end
  log = setmetatable({
    box,
    name = name,
    node = node,
    id = core.journal_status(box).id,
    handlers = {},
    cursors_used = {},
    closed = false,
    given = given,
    run = (scope.current_run() or scope.latest).number,
    asked = setmetatable({}, { __mode = "k" }), -- The options that each later run of the script has given.
    stalls = {},
    stalled_handlers = {},
    skipped_to = 0,
    events = emitter.new("log.events", EVENTS),
  }, Log)
  log.events.source = node
  local ok
  ok, log.codecs, err = pcall(require("holt.journal.payloads").new, box, name, given)
  if not ok or not log.codecs then
    core.journal_close(box)
    if not ok then
      arguments.refuse("node:journal", "%s", (tostring(log.codecs):gsub("^[^:]+:%d+: ", "")))
    end
    return nil, err
  end
  settings.open(log)
  log.messages = log.codecs.messages
  node.journals_open[name] = log
  node._has_opened_journal = true
  group_retention.open(log)
  peers.redial(log)
  peers.announce(log, addresses)
  core.go(function() -- the script sets its handlers first
    log.events:fire("ready")
  end)
  return log
end

--- What the node tells -----------------------------------------------------------------------------------------------

-- Listeners get every event. Without them the log gets it, but not again for each retry.
local function say(log, event, err, ...)
  local is_heard = log.events:fire(event, ...) or log.node.events:fire("error", err)
  if not is_heard and log_limit.is_due(log, err.message) then
    core.log("warn", ("%s: journal '%s': %s"):format(log.node.name, log.name, tostring(err)))
  end
end

local tells = {}

function tells.journal_refused(log, told)
  local err = told.err
  err.node = err.node or told.address
  say(log, "refused", err, told.address, err)
end

function tells.journal_forked(log, told)
  local err = errors.new("corrupt",
    ("author %s wrote two entries number %d; both are kept and marked"):format((told.address or ""):sub(1, 16), told.number))
  say(log, "forked", err, told.address, told.number, told.proof)
end

function tells.journal_truncated(log, told)
  gaps.truncated(log, told.address, told.number)
end

function tells.journal_damaged(log, told)
  local err = errors.new("corrupt", ("the entry at position %d is damaged; linked holders that have it give it back"):format(told.number))
  say(log, "damaged", err, told.number)
end

function tells.journal_mended(log, told)
  stalls.mended(log, told.number)
  log.events:fire("mended", told.number)
end

function tells.journal_synced(log, told)
  log.events:fire("synced", told.address)
end

function tells.journal_disk_error(log, told)
  if told.err.code == "disk_full" then
    told.err.hint = core.journal_room_hint(log[1])
  end
  say(log, "disk_error", told.err, told.err)
end

---What the node is told of an open journal, by kind: tell(log, told).
M.tells = tells

-- A function of a node that calls `f(log, ...)` for each of its open journals.
local function for_each(f)
  return function(node, ...)
    for _, log in pairs(node.journals_open) do
      f(log, ...)
    end
  end
end

require("holt.link.peers").observe({
  connected = for_each(peers.remember),
  disconnected = for_each(peers.forget_if_member),
  parted = for_each(peers.forget),
})

---The node listens somewhere.
---@type fun(node: holt.Node, addresses: string[])
M.listening = for_each(peers.announce)

---The node is closed for good.
---@type fun(node: holt.Node)
M.closed = for_each(function(log)
  end_use(log)
  log.events:fire("closed")
end)

options.take_none(Log, "log:", "off get cursor skip")
options.check_self(Log, "log", "read drop_place release skip register_codec heads stats verify compact known_peers close")

return M
