--- A remote map in PostgreSQL. The table holt_entries has the entries of all maps. holt_steps has a row for each map, with the number of
-- its last step and the answers that the cluster may request again. A batch of operations is one transaction, which locks that row.
-- @module holt.remote_map.postgres
local messages = require("holt.remote_map.messages")

local M = {}

-- An index takes values of 2.7 kB at most, so it has the digest of the key.
local TABLES = [[
select pg_advisory_xact_lock(hashtext('holt_steps'));
create table if not exists holt_steps (map text primary key, id int8 not null, step int8 not null, answers bytea not null);
create table if not exists holt_entries (map text, key bytea not null, value bytea not null,
  digest bytea generated always as (sha256(key)) stored, primary key (map, digest))]]
local OF_KEYS = "map = $1 and digest = any(array(select sha256(k) from unnest($2::bytea[]) k))"
-- The server ends the transaction of a leader that stalls or vanishes, so that the next leader gets the lock. Within a statement it is not
-- idle, and only TCP notices.
local LOCK = [[select id, step, answers, set_config('idle_in_transaction_session_timeout', '5s', true) as idle_timeout,
  set_config('tcp_user_timeout', '5s', true) as user_timeout, set_config('tcp_keepalives_idle', '2', true) as keepalive,
  set_config('tcp_keepalives_interval', '1', true) as probes, set_config('lock_timeout', '6s', true)
  from holt_steps where map = $1 for update]]
-- Other sessions cannot see a row that is being added, so an advisory lock shows them who adds it.
local ADD = [[insert into holt_steps select $1, 0, 0, '' from pg_advisory_xact_lock_shared(hashtext('holt_steps'), hashtext($1))
  where set_config('lock_timeout', '6s', true) <> '' on conflict do nothing]]
-- No time-out of the server covers a leader that is paused in the middle of a message, so the next leader ends that session.
-- `xmax` names the transaction that has locked the map's row. A session that idles for so long is no leader's, and is spared.
local EVICT = [[select pg_terminate_backend(a.pid) from pg_stat_activity a
  where datname = current_database() and usename = session_user and backend_xid is not null
  and wait_event_type = 'Client' and state_change < now() - interval '5s' and (state = 'active' or wait_event = 'ClientWrite')
  and exists (select from pg_locks l where l.pid = a.pid and relation = 'holt_steps'::regclass and mode = 'RowShareLock')
  and coalesce((select xmax = a.backend_xid from holt_steps where map = $1),
    exists (select from pg_locks l where l.pid = a.pid and locktype = 'advisory'
      and classid = hashtext('holt_steps')::oid and objid = hashtext($1)::oid))]]
local KEEP = "update holt_steps set id = $2, step = $3, answers = $4 where map = $1"
local GET = "select key, value from holt_entries where " .. OF_KEYS
local REMOVE = "delete from holt_entries where " .. OF_KEYS
local SET = [[insert into holt_entries (map, key, value) select $1, * from unnest($2::bytea[], $3::bytea[])
  on conflict (map, digest) do update set value = excluded.value]]
local CLEAR = "delete from holt_entries where map = $1"
local ANY = "select from holt_entries where map = $1 limit 1"
local SIZE = "select count(*) from holt_entries where map = $1"
local PAGE = "select digest, key, case when $4 then value end as value from holt_entries where map = $1 and digest > $2 "
  .. "order by digest limit $3"
local UNDEFINED_TABLE = "42P01"
local OWNER = math.maxinteger -- The name of the cluster is stored as the answer of this step, which release 0.9 reads and keeps.

---@class holt.PostgresStore
---@field db holt.Postgres
local Store = {}
Store.__index = Store

---One transaction.
---@class holt.PostgresBatch
---@field tx holt.PostgresTransaction
---@field name string Of the map.
---@field max_bytes? integer
---@field values table<string, string|false> Of the keys that the operations name, as they are by now.
---@field changed table<string, true> Keys that are not written yet.

---Raises, which ends the transaction.
---@param batch holt.PostgresBatch
---@param sql string
---@param ... any The parameters behind the name of the map.
---@return table[] rows
local function query(batch, sql, ...)
  local rows, err = batch.tx:query({ sql, max_bytes = batch.max_bytes }, batch.name, ...)
  return rows or error(err, 0)
end

---@param batch holt.PostgresBatch
---@param list holt.RemoteAsked[]
local function fetch(batch, list)
  local keys = {}
  for _, asked in ipairs(list) do
    local width = messages.WRITES[asked.verb] or 0
    if asked.verb == "get" then
      width = 1
    end
    for i = 1, width > 0 and #asked.texts or 0, math.max(width, 1) do
      keys[#keys + 1] = asked.texts[i]
    end
  end
  for _, row in ipairs(keys[1] and query(batch, GET, keys) or {}) do
    batch.values[row.key] = row.value
  end
end

---@param batch holt.PostgresBatch
local function flush(batch)
  local removed, keys, values = {}, {}, {}
  for key in pairs(batch.changed) do
    table.insert(batch.values[key] and keys or removed, key)
    values[#values + 1] = batch.values[key] or nil
  end
  batch.changed = {}
  if removed[1] then
    query(batch, REMOVE, removed)
  end
  if keys[1] then
    query(batch, SET, keys, values)
  end
end

---@type table<string, fun(batch: holt.PostgresBatch, texts: string[]): string>
local reads = {}

function reads.sync()
  return messages.entry(true)
end

function reads.get(batch, texts)
  return messages.found(texts, function(key) return batch.values[key] end)
end

function reads.size(batch)
  flush(batch)
  return messages.entry(true, tostring(query(batch, SIZE)[1].count))
end

-- The cursor is "0" at both ends, and otherwise "+" and the last digest.
function reads.page(batch, texts)
  flush(batch)
  local most = tonumber(texts[2])
  local rows = query(batch, PAGE, texts[1]:sub(2), most, texts[3] == "1")
  local parts = { messages.entry(true, #rows == most and "+" .. rows[most].digest or "0") }
  for i, row in ipairs(rows) do
    parts[i + 1] = messages.entry(true, row.key) .. messages.entry(true, row.value)
  end
  return table.concat(parts)
end

---@param batch holt.PostgresBatch
---@param asked holt.RemoteAsked
---@return string answer
local function write(batch, asked)
  if asked.verb == "clear" then
    batch.values, batch.changed = {}, {}
    query(batch, CLEAR)
    return messages.entry(true)
  end
  return messages.write(asked, function(key) return batch.values[key] end, function(key, value)
    batch.values[key], batch.changed[key] = value, true
  end)
end

-- The map's last step, and the answers up to it, by step. The nonce of each request is under the negative step. It locks them.
---@param batch holt.PostgresBatch
---@param map holt.RemoteState
---@return integer step
---@return table<integer, string> kept
---@return boolean is_foreign Another map has written the entries.
---@return string|nil owner The cluster of that map, if it has another name.
local function lock(batch, map)
  local row = query(batch, LOCK)[1]
  if not row then
    query(batch, ADD)
    row = query(batch, LOCK)[1]
  end
  local kept, at = {}, 1
  while at <= #row.answers do
    local step, answer, behind = string.unpack("<i8s4", row.answers, at)
    kept[step], at = answer, behind
  end
  local owner = kept[OWNER] ~= map.cluster and kept[OWNER] or nil
  if row.id == map.id and not owner then
    return row.step, kept, false
  end
  return 0, {}, row.id ~= 0 and query(batch, ANY)[1] ~= nil, owner
end

---@param batch holt.PostgresBatch
---@param map holt.RemoteState
---@param list holt.RemoteAsked[]
---@return string[] answers
---@return "lost"|"past"|"foreign"|nil stop
local function run(batch, map, list)
  local step, kept, is_foreign, owner = lock(batch, map)
  local answers, is_written, stop = {}, false, nil
  fetch(batch, list)
  for i, asked in ipairs(list) do
    local nonce = kept[-asked.step] and string.unpack("<i8", kept[-asked.step])
    local earlier = messages.kept_answer(asked, kept[asked.step], nonce)
    if not earlier and step == map.rewind then
      step, kept = asked.step - 1, {}
    end
    if owner and not is_written and not messages.may_use_foreign(asked) then
      stop = "foreign"
      map.owner = owner
    elseif step < map.sure and not asked.begins then
      stop = "lost"
    elseif reads[asked.verb] then
      answers[i] = step >= asked.step and reads[asked.verb](batch, asked.texts) or nil
    elseif step >= asked.step then
      answers[i], map.ahead = earlier, not earlier and step or nil
    elseif step == asked.step - 1 or asked.begins then
      step, is_written, answers[i] = asked.step, true, write(batch, asked)
      kept[step], kept[-step] = answers[i], asked.nonce and string.pack("<i8", asked.nonce)
    end
    if not answers[i] then
      stop = stop or "past"
      break
    end
  end
  map.is_foreign = is_foreign and (is_written or stop == "lost")
  if is_written then
    local parts = {}
    kept[OWNER] = map.cluster
    for number, answer in pairs(kept) do
      parts[#parts + 1] = math.abs(number) > map.sure and string.pack("<i8s4", number, answer) or nil
    end
    flush(batch)
    query(batch, KEEP, map.id, step, table.concat(parts))
  end
  return answers, stop
end

---Run operations in order: see holt.remote_map.redis.
---@param map holt.RemoteState
---@param list holt.RemoteAsked[]
---@return string[] answers
---@return "lost"|"past"|"foreign"|holt.Error|nil stop
function Store:run(map, list)
  local answers, stop = self.db:transaction(function(tx)
    return run({ tx = tx, name = map.name, values = {}, changed = {}, max_bytes = not list[2] and math.maxinteger or nil }, map, list)
  end, { isolation = "read committed" })
  if answers then
    return answers, stop
  elseif stop.code == "too_large" and list[2] then
    return self:run(map, { list[1] })
  elseif stop.sqlstate == UNDEFINED_TABLE then -- the caller tries again
    return {}, select(2, self.db:execute(TABLES)) or "past"
  elseif stop.code == "locked" or stop.code == "timeout" then
    local evicted = self.db:execute(EVICT, map.name) or 0
    if evicted > 0 then
      return {}, "past"
    end
  end
  return {}, stop
end

---The store of a remote map on a client.
---@param db holt.Postgres
---@return holt.PostgresStore
function M.new(db)
  return setmetatable({ db = db }, Store)
end

return M
