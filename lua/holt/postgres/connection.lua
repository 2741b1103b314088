--- One connection: it sends a statement and gathers the answer. One task uses it at a time.
--
-- - The deadline comes, the result grows too large, or the client closes: the server is asked to cancel the statement. Its answer says
--   whether the statement has run. Without an answer within GRACE the connection counts as lost.
-- - After a request to cancel the connection is spent, because a late request would hit the next statement.
-- - The task is canceled: the connection stays busy, and `abandon` ends the statement.
-- @module holt.postgres.connection
local core = require("holt.core")
local errors = require("holt.errors")
local library = require("holt.postgres.library")
local reset = require("holt.postgres.reset")
local values = require("holt.postgres.values")

local M = {}

---Seconds that the server has to confirm a cancellation.
M.GRACE = 1
local CANCELS = 2 -- within GRACE: the server ignores a request that overtakes its statement

-- The commands that change their connection beyond their transaction.
local SESSION_TAGS = { SET = true, LISTEN = true, PREPARE = true, ["DECLARE CURSOR"] = true }
local DEALLOCATING_TAGS = { ["DEALLOCATE ALL"] = true, ["DISCARD ALL"] = true }
local READ_ONLY_TRANSACTION = "25006"

---@alias holt.PostgresRole fun(is_standby: boolean, is_read_only: boolean): string|false

---By the value of `target_session_attrs`: why a server does not fit.
---@type table<string, holt.PostgresRole>
M.ROLES = {
  ["read-write"] = function(_, is_read_only) return is_read_only and "the server is read-only" end,
  ["read-only"] = function(_, is_read_only) return not is_read_only and "the server is not read-only" end,
  primary = function(is_standby) return is_standby and "the server is in hot standby mode" end,
  standby = function(is_standby) return not is_standby and "the server is not in hot standby mode" end,
}

---@class holt.PostgresAnswer
---@field deadline number
---@field room? number Bytes that further rows may take; nil: rows are dropped.
---@field rows table[] Of the last statement.
---@field last_row? table Of any statement.
---@field tag? string Of the last statement that has run: "INSERT 0 1".
---@field has_committed? boolean A COMMIT has run.
---@field has_worked? boolean A statement has run that does more than change the session.
---@field is_copying_out? boolean
---@field types? integer[] Of the parameters.
---@field decoders? table<string, function> By column.
---@field failure? table The fields of the server's error.
---@field problem? string Why `rows` lacks a value.
---@field stop? "timeout"|"too_large"|"closed"|"copy"|"canceled" Why the client gave the statement up.
---@field cancels integer Requests to cancel that may still be sent.
---@field lost? string Why the answer is incomplete.
---@field warning? string The server's last one.

---@class holt.PostgresConnection: holt.PostgresSocket
---@field label string
---@field dialer? holt.Dialer From the login on.
---@field host holt.PostgresHost
---@field address string
---@field wanted? holt.PostgresRole
---@field has_pooler? boolean
---@field is_direct? boolean It has a session of its own. A stand-in has neither that nor a pooler.
---@field reset holt.PostgresReset Of a direct connection of the pool.
---@field is_always_reset? boolean It is direct, and the option `reset` is on.
---@field is_kept? boolean `db:session` holds it.
---@field baseline? holt.PostgresBaseline Behind a pooler, with `reset = false`: the settings before its first transaction.
---@field dial_again fun(): holt.PostgresConnection?, holt.Error? Opens a further connection to the same address.
---@field loss? string Why it is lost.
---@field is_write_refused? boolean
---@field answer? holt.PostgresAnswer While it is busy.
---@field is_writing boolean
---@field is_spent boolean It takes no further statement.
---@field is_in_transaction boolean
---@field session "clean"|"used"|"resetting"
---@field used_at number
---@field prepared? holt.PostgresPrepared
local Connection = {}
Connection.__index = Connection

local count = 0

---@param conn any Of libpq; taken.
---@param label string
---@return holt.PostgresConnection
function M.new(conn, label)
  count = count + 1
  return setmetatable({ conn = conn, number = count, gate = core.gate(), label = label, used_at = core.now(), is_writing = false,
    is_spent = false, is_in_transaction = false, session = "clean" }, Connection)
end

---The server rolls an open transaction back.
function Connection:close()
  local dialer, loss = self.dialer, self.loss
  self.is_spent, self.dialer = true, nil
  self.conn:close()
  if dialer then
    dialer:closed(loss and errors.new("connection_reset", ("%s: the connection is lost: %s"):format(self.label, loss)))
  end
end

---It takes no further statement, through no fault of the client.
---@param why string
function Connection:lose(why)
  self.is_spent, self.loss = true, self.loss or why
end

---Why the client should look for another server; nil if this one still has its role.
---@return string|nil
function Connection:wrong_role()
  local wanted, is_write_refused = self.wanted, self.is_write_refused
  if not (wanted or is_write_refused) then
    return nil
  end
  self.is_write_refused = nil
  local standby = not self.has_pooler and self.conn:parameter("in_hot_standby") -- reported from version 14 on, and not reliably by a pooler
  local is_read_only = standby == "on" or self.conn:parameter("default_transaction_read_only") == "on"
  if is_write_refused and (is_read_only or not standby) then
    return "the server is read-only"
  end
  return wanted and standby and wanted(standby == "on", is_read_only) or nil
end

---Give the running statement up, if there is one. Does not wait.
---@param reason "too_large"|"closed"|"canceled"
function Connection:interrupt(reason)
  local answer = self.answer
  if answer and not answer.stop then
    answer.stop, answer.deadline = reason, 0
    self.gate:open()
  end
end

---@param self holt.PostgresConnection
---@param answer holt.PostgresAnswer
---@param row table
---@param bytes integer
---@param types? table<string, integer>
---@param ambiguous? string The name of two columns whose values differ.
local function add_row(self, answer, row, bytes, types, ambiguous)
  if types then
    answer.problem = nil
    answer.rows, answer.decoders = {}, values.decoders(types)
  end
  if ambiguous and not answer.problem then
    answer.problem = ("two columns are named '%s' and have different values; rename one with AS"):format(ambiguous)
  end
  answer.room = answer.room - bytes
  if answer.room < 0 then
    self:interrupt("too_large")
    answer.rows, answer.room, answer.stop = {}, nil, "too_large" -- also behind a time-out, which a complete answer would overrule
    return
  end
  for name, decode in pairs(answer.decoders) do
    if row[name] then
      local value, problem = decode(row[name])
      row[name], answer.problem = value, answer.problem or problem and ("column '%s': %s"):format(name, problem)
    end
  end
  answer.rows[#answer.rows + 1], answer.last_row = row, row
end

-- Wait for more of the answer. False: the server has had its time.
---@param self holt.PostgresConnection
---@param answer holt.PostgresAnswer
---@return boolean
local function receive(self, answer)
  if answer.deadline <= core.now() then
    answer.stop, self.is_spent = answer.stop or "timeout", true
    if answer.cancels == 0 or not self.conn:cancel() then
      return false
    end
    answer.cancels, answer.deadline = answer.cancels - 1, core.now() + M.GRACE / CANCELS
  end
  library.wait(self, self.is_writing and "rw" or "r", answer.deadline)
  self.is_writing = self.conn:transfer()
  return true
end

---@param self holt.PostgresConnection
---@param answer holt.PostgresAnswer
---@return string|nil lost
local function gather(self, answer)
  local conn = self.conn
  while true do
    local kind, first, second, third, fourth = conn:next()
    if kind == "wait" then
      if not receive(self, answer) then
        return "the server does not answer"
      end
    elseif kind == "row" and answer.room then
      add_row(self, answer, first, second, third, fourth)
    elseif kind == "done" then
      answer.tag = first
      if SESSION_TAGS[first] then
        self.session = "used"
      elseif DEALLOCATING_TAGS[first] then
        self.prepared = nil
      end
      answer.has_committed, answer.has_worked = answer.has_committed or first == "COMMIT", answer.has_worked or not SESSION_TAGS[first]
      if not second and answer.rows[1] then -- These are the rows of an earlier statement.
        answer.rows = {}
        answer.problem = nil
      end
    elseif kind == "end" then
      self.is_in_transaction, answer.warning = first, second
      if third and self.has_pooler then -- The pooler would give the changed encoding to each further session.
        self.is_spent = true
      elseif third then
        self.session = "used"
      elseif fourth == reset.CLEAN_TAG then
        self.session = "clean"
      end
      return nil
    elseif kind == "types" then
      answer.types = first
    elseif kind == "error" and first.severity == "ERROR" then
      answer.failure, self.is_write_refused = answer.failure or first, self.is_write_refused or first.sqlstate == READ_ONLY_TRANSACTION
    elseif kind == "error" then -- the server ends the session, perhaps behind a commit
      return first.message
    elseif kind == "copy" then
      answer.stop, answer.is_copying_out = "copy", first
      return "COPY has begun"
    elseif kind == "lost" then
      return conn:problem():match("[^\n]+") or "the connection has ended"
    end
  end
end

---@param self holt.PostgresConnection
---@param answer holt.PostgresAnswer
---@return holt.PostgresAnswer
local function finish(self, answer)
  local has_grace = answer.cancels > 0
  self.answer = answer
  answer.lost = gather(self, answer)
  self.answer, self.used_at = nil, core.now()
  local is_interrupted = answer.stop == "closed" or answer.stop == "canceled"
  if answer.stop == "copy" then
    self.is_spent = true
  elseif answer.lost and is_interrupted and not has_grace then -- The server had no time to answer, so it is not at fault.
    self.is_spent = true
  elseif answer.lost then
    self:lose(answer.lost)
  end
  return answer
end

---Run a statement.
---@param sql string
---@param deadline number
---@param room? number Bytes that its rows may take; nil: they are dropped.
---@param texts? (string|false)[] Its parameters. Without them the text may have several statements.
---@param is_binary? table<integer, true>
---@param name? string Under which it is prepared. The reset follows such a statement in the same pipeline.
---@return holt.PostgresAnswer
function Connection:run(sql, deadline, room, texts, is_binary, name)
  if self.is_always_reset then
    self.session = "used"
  end
  self.is_writing = self.conn:send(sql, texts, is_binary, name, name and self.prepared.trailer)
  return finish(self, { deadline = deadline, room = room, rows = {}, cancels = CANCELS })
end

---Ask for the types of a statement's parameters. Nothing runs.
---@param sql string
---@param deadline number
---@param name? string The server keeps it as a prepared statement.
---@param trailer? string[] The names under which to prepare the statements of the reset, too.
---@return holt.PostgresAnswer
function Connection:describe(sql, deadline, name, trailer)
  self.is_writing = self.conn:describe(sql, name, trailer, trailer and self.reset.trailer)
  return finish(self, { deadline = deadline, rows = {}, cancels = CANCELS })
end

---Run a statement that needs no cancellation, such as the empty one.
---@param sql string
---@param deadline number
---@return boolean has_run
---@return string? tag
function Connection:try(sql, deadline)
  self.is_writing = self.conn:send(sql)
  return self:await(deadline)
end

---Wait for such a statement, which is already sent.
---@param deadline number
---@return boolean has_run
---@return string? tag
function Connection:await(deadline)
  local answer = finish(self, { deadline = deadline, rows = {}, cancels = 0 })
  return not (answer.lost or answer.failure or answer.stop or self.is_spent), answer.tag
end

---Cancel the statement of a task that has left, and close. Waits for GRACE at most.
function Connection:abandon()
  local answer = self.answer
  if answer then
    answer.room = nil
    self:interrupt("canceled")
    finish(self, answer)
  end
  self:close()
end

return M
