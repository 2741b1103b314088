--- The audit log: one line for each change that an operator makes. See docs/run/audit.md.
--
-- A line has only the fields that `M.FIELDS` names, so no payload or message of an error can reach it. Each text is made printable and cut.
-- @module holt.audit
local core = require("holt.core")
local errors = require("holt.errors")
local paths = require("holt.util.paths")
local show = require("holt.util.show")
local tables = require("holt.util.tables")

local M = {}

---The actor of a request that has proved nothing.
M.ANONYMOUS = "anonymous"

---The optional fields of an entry, in the order of the line.
M.FIELDS = { "object", "item", "tenant", "state", "signal", "force", "count", "code" }

---With "on", the lines are written at the log level `error` too. With "off", they are built and discarded, so that specs run this code.
---@type string|nil
M.setting = os.getenv("HOLT_AUDIT")

local TEXT_MAX = 128 -- bytes; with this limit all fields of a request fit into a line, also if each byte needs an escape
local PERIOD = 60 -- seconds
local STRANGERS_MAX = 60 -- lines in a period
local REFUSALS = { denied = true, permission = true }

---Who has sent a request, and how.
---@class holt.audit.Origin
---@field actor? string What the sender has proved to be, never what it claims.
---@field via? "http"|"socket"|"remote"|"client"|"signal"
---@field report? fun(entry: holt.audit.Entry) It takes the entry in place of this process's log.
---@field report_start? fun(entry: holt.audit.Entry) The same for `M.start`.

---An invalid request gets a line too, so the values may have any type.
---@class holt.audit.Entry
---@field operation string
---@field outcome? "done"|"refused"|"failed"|"unknown"|"repeated"|"started"
---@field object? any
---@field item? any
---@field tenant? any
---@field state? any
---@field signal? any
---@field force? any
---@field count? any
---@field code? string

--- Actors -------------------------------------------------------------------------------------------------------------

local users = {} ---@type table<integer, string>

---The name comes from /etc/passwd, because a directory service could block the loop. A user that it lacks has a number.
---@param uid integer Negative if it is unknown.
---@return string|nil actor
function M.user(uid)
  if uid >= 0 and not users[uid] then
    local accounts = "\n" .. (paths.read("/etc/passwd") or "")
    users[uid] = "user " .. (accounts:match("\n([^:\n]+):[^:\n]*:" .. uid .. ":") or uid)
  end
  return users[uid]
end

---@param name? string The name in a certificate that was verified.
---@return string|nil actor
function M.certificate(name)
  return name and "certificate " .. name
end

--- Lines --------------------------------------------------------------------------------------------------------------

---@param char string
---@return string
local function escape(char)
  return ("\\x%02x"):format(char:byte())
end

---The text of a field; nil if the line leaves the field out.
---@param value any
---@return string|nil
function M.text_of(value)
  if value == true or type(value) == "number" then
    return tostring(value)
  elseif type(value) ~= "string" then
    return nil
  end
  local text = show.utf8((value:sub(1, 2 * TEXT_MAX):gsub("%c", escape)))
  return #text > TEXT_MAX and show.cut(text, TEXT_MAX - #"…") .. "…" or text
end

---Set the outcome of an entry whose operation has raised `err`.
---@param entry holt.audit.Entry
---@param err any
---@param uncertain? table<string, true> Further codes after which this operation may still take effect.
function M.set_error(entry, err, uncertain)
  entry.code = errors.is(err) and err.code or "internal"
  if (uncertain or {})[entry.code] or not errors.has_changed_nothing(err) then
    entry.outcome = "unknown"
  elseif REFUSALS[entry.code] then
    entry.outcome = "refused"
  else
    entry.outcome = "failed"
  end
end

---@return boolean
local function is_on()
  if M.setting == "off" then
    return false
  end
  return M.setting == "on" or core.log_enabled("warn")
end

---@param message string
---@param fields string[] Names and values, in turn.
local function log(message, fields)
  if is_on() then
    core.log("audit", message, false, table.unpack(fields))
  end
end

---@param node holt.Node|nil Nil if the script has made none.
---@param origin holt.audit.Origin
---@param entry holt.audit.Entry
function M.write(node, origin, entry)
  if origin.report then
    return origin.report(entry)
  end
  local fields = {}
  local function add(name, value)
    local text = M.text_of(value)
    if text then
      table.move({ name, text }, 1, 2, #fields + 1, fields)
    end
  end
  add("operation", entry.operation)
  add("outcome", entry.outcome)
  add("actor", origin.actor or M.ANONYMOUS)
  add("via", origin.via)
  add("node", node and node.name)
  for _, name in ipairs(M.FIELDS) do
    add(name, entry[name])
  end
  log(entry.operation .. " " .. entry.outcome, fields)
end

---An operation is about to run. It gets a line now, because a node that is killed writes no outcome.
---@param node holt.Node|nil
---@param origin holt.audit.Origin
---@param entry holt.audit.Entry
function M.start(node, origin, entry)
  local started = tables.merged(entry, { outcome = "started" })
  if origin.report_start then
    origin.report_start(started)
  else
    M.write(node, origin, started)
  end
end

--- Floods -------------------------------------------------------------------------------------------------------------

---Make a function that tells whether one more line may be written. The first line that it drops in a minute leaves a notice.
---@param most integer Lines in a minute.
---@param what string What the lines are about.
---@return fun(): boolean
function M.limit(most, what)
  local count, ends = 0, -math.huge
  return function()
    if core.now() >= ends then
      count, ends = 0, core.now() + PERIOD
    end
    count = count + 1
    if count == most + 1 then
      log(("more than %d %s in a minute; the rest of that minute is not logged"):format(most, what), {})
    end
    return count <= most
  end
end

local may_log_stranger = M.limit(STRANGERS_MAX, "refusals of callers without access")

---Write the refusal of a caller that has no access at all. Any host that reaches the node can cause these lines, so they have a limit.
---@param node holt.Node
---@param origin holt.audit.Origin
---@param entry holt.audit.Entry
---@param code string
function M.refuse_stranger(node, origin, entry, code)
  if may_log_stranger() then
    entry.outcome, entry.code = "refused", code
    M.write(node, origin, entry)
  end
end

return M
