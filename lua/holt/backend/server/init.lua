--- A member answers the questions of its clients: "part.name" is the function `name` of the module that parts.lua gives for it.
--
-- - A function of the part's table `now` runs at once, and must not wait. One of `later` runs in a task, which is canceled when the
--   client withdraws its question or goes.
-- - Each gets the asker, then the client's arguments, which may be anything. It returns values; it fails by raising or returning an error.
-- - A lookup, which reads entries by their keys, is answered in C. It comes here only if it may have to wait.
-- - The client is behind with taking its replies: its further questions wait, in their order.
-- - The member closes: it answers the reads that need no wait, unless it leaves the cluster. Other questions wait for the next member.
-- @module holt.backend.server
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local parts = require("holt.backend.server.parts")
local semaphore = require("holt.util.semaphore")

local M = {}

-- Seconds between two checks of a client that is behind. Its room depends on the backlogs of all clients, so a notice would need a
-- check at each acknowledgement.
local ROOM_POLL = 0.005

local READS = lists.set({ "reads.one", "reads.all", "views.page", "views.keep", "views.close" })

local encode, decode = core.msgpack_encode, core.msgpack_decode

---One connection of a client.
---@class holt.Asker
---@field node holt.Node
---@field connection integer
---@field kept table<any, { close: fun(self: any) }> What the parts keep for it, under keys of their choice; closed when it goes.
---@field package tasks table<integer, holt.Task>
---@field package held holt.LocalSemaphore The questions that wait for room take turns.
local Asker = {}
Asker.__index = Asker

---Whether the rules of its certificate let the client read an object.
---@param name string
---@param is_quiet? boolean A refusal is not logged.
---@return true|nil ok
---@return holt.Error? err
function Asker:may_read(name, is_quiet)
  return core.client_may_read(self.node, self.connection, name, is_quiet)
end

---The same for the right `produce`.
---@param name string
---@param is_quiet? boolean
---@return true|nil ok
---@return holt.Error? err
function Asker:may_produce(name, is_quiet)
  return core.client_may_produce(self.node, self.connection, name, is_quiet)
end

---@param asker holt.Asker
---@return boolean
local function is_behind(asker)
  return not asker.held:is_free() or core.client_is_choked(asker.node, asker.connection)
end

---@param node holt.Node
local function end_hold(node)
  core.client_count_held(node, -1)
end

---Wait until the client has room for a reply. Of all questions that wait for that, only the first checks.
function Asker:await_room()
  if not is_behind(self) then
    return
  end
  core.client_count_held(self.node, 1)
  local _ <close> = defer(end_hold, self.node)
  local _ <close> = self.held:acquire()
  while core.client_is_choked(self.node, self.connection) do
    core.sleep(ROOM_POLL)
  end
end

---@type table<holt.Node, table<integer, holt.Asker>>
local askers = setmetatable({}, { __mode = "k" })

---@param node holt.Node
---@param connection integer
---@return holt.Asker
local function asker_of(node, connection)
  local all = askers[node] or {}
  if not all[connection] then
    askers[node] = all
    all[connection] = setmetatable({ node = node, connection = connection, kept = {}, tasks = {}, held = semaphore.new(1) }, Asker)
  end
  return all[connection]
end

---@type table<string, table<string, function>>
local found = { now = {}, later = {} }

---@param name any
---@return function|nil f
---@return boolean may_wait
local function find(name)
  if not (found.now[name] or found.later[name]) and type(name) == "string" then
    local part, rest = name:match("^(%l+)%.(.+)$")
    local module = parts.of(part, name) or {}
    found.now[name], found.later[name] = (module.now or {})[rest], (module.later or {})[rest]
  end
  return found.now[name] or found.later[name], found.later[name] ~= nil
end

---@param has_returned boolean
---@return string
local function reply_of(has_returned, ...)
  local first, second = ...
  local err = not has_returned and first or first == nil and second or nil
  if err == nil then
    local bytes, problem = encode(true, ...)
    return bytes or reply_of(false, problem)
  end
  return (assert(encode(false, errors.is(err) and err.code or "invalid", errors.is(err) and err.message or errors.text(err))))
end

---@param asker holt.Asker
---@param tag integer 0: the client wants no reply.
---@param f function
local function answer(asker, tag, f, ...)
  core.client_reply(asker.node, asker.connection, tag, reply_of(pcall(f, asker, ...)))
end

---@param asker holt.Asker
---@param tag integer
---@param f function
local function answer_in_turn(asker, tag, f, ...)
  asker:await_room()
  answer(asker, tag, f, ...)
  asker.tasks[tag] = nil
end

---@param asker holt.Asker
---@return nil
---@return holt.Error
local function unknown(asker)
  return errors.fail("wrong_version", ("member '%s' does not know what this client asks; update its holt"):format(asker.node.name))
end

---@param asker holt.Asker
---@param tag integer
---@param is_decoded boolean|nil
---@param name any
local function begin(asker, tag, is_decoded, name, ...)
  local f, may_wait = find(is_decoded and name or "")
  if tag == 0 or not (may_wait or is_behind(asker)) then
    answer(asker, tag, f or unknown, ...)
  else
    asker.tasks[tag] = core.go_uncounted(answer_in_turn, asker, tag, f or unknown, ...)
  end
end

---@class holt.Node
---@field _keeps_log_while_closing? boolean

-- A closing member without a data directory leaves the cluster at once, so it misses the later writes of other members.
---@param node holt.Node
---@return boolean
local function follows_log(node)
  if node._keeps_log_while_closing == nil then
    local has_data = node.cluster_settings.data ~= nil
    local has_others = lists.any(assert(core.cluster_status(node)).members, function(member) return not member.self end)
    node._keeps_log_while_closing = has_data or not has_others
  end
  return node._keeps_log_while_closing
end

-- Whether a member that closes can still answer a read of this client at once.
---@param node holt.Node
---@param connection integer
---@return boolean
local function may_read_while_closing(node, connection)
  return core.cluster_has_state(node) and follows_log(node) and not is_behind(asker_of(node, connection))
end

---@param asker holt.Asker
---@param tag integer
---@param is_decoded boolean|nil
---@param name any
local function answer_if_read(asker, tag, is_decoded, name, ...)
  if not is_decoded or not READS[name] then
    return
  end
  local views = require("holt.backend.server.views")
  local view_count = views.count(asker)
  local reply = reply_of(pcall(find(name) or unknown, asker, ...))
  if views.count(asker) <= view_count then -- A loop of several pages begins at the next member, since the move could end it.
    core.client_reply(asker.node, asker.connection, tag, reply)
  end
end

---@param node holt.Node
---@param connection integer
---@param tag integer
---@param bytes string
function M.question(node, connection, tag, bytes)
  if node:is_open() then
    begin(asker_of(node, connection), tag, decode(bytes))
  elseif may_read_while_closing(node, connection) then
    answer_if_read(asker_of(node, connection), tag, decode(bytes))
  end
end

---@param asker holt.Asker
---@param tag integer
---@param bytes string
local function look_up_in_turn(asker, tag, bytes)
  asker:await_room()
  core.client_look_up(asker.node, asker.connection, tag, bytes)
  asker.tasks[tag] = nil
end

---@param node holt.Node
---@param connection integer
---@param tag integer
---@param bytes string
function M.lookup(node, connection, tag, bytes)
  if not (core.node_is_open(node) or may_read_while_closing(node, connection)) then
    return
  end
  local asker = asker_of(node, connection)
  if is_behind(asker) then
    asker.tasks[tag] = core.go_uncounted(look_up_in_turn, asker, tag, bytes)
  else
    core.client_look_up(node, connection, tag, bytes)
  end
end

---@param node holt.Node
---@param connection integer
---@param tag integer
function M.withdrawn(node, connection, tag)
  local asker = (askers[node] or {})[connection]
  local task = asker and asker.tasks[tag]
  if task then
    asker.tasks[tag] = nil
    task:cancel()
  end
end

---@param node holt.Node
---@param connection integer
function M.gone(node, connection)
  local asker = (askers[node] or {})[connection]
  if not asker then
    return
  end
  askers[node][connection] = nil
  for _, task in pairs(asker.tasks) do
    task:cancel()
  end
  for _, kept in pairs(asker.kept) do
    kept:close()
  end
end

---The node is closed for good.
---@param node holt.Node
function M.closed(node)
  for connection in pairs(askers[node] or {}) do
    M.gone(node, connection)
  end
end

return M
