--- The option `dead` of a handler: the letter of an entry that is given up, and how a queue or another journal takes it.
-- @module holt.journal.letters
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local reader = require("holt.journal.reader")
local show = require("holt.util.show")

local M = {}

local MESSAGE = "Letter"
local ERROR_MAX = 1000 -- Bytes. A letter without a payload fits into the smallest entry.
local UNFIT = { codec = true, schema = true, too_large = true }
local SAMPLE = { journal = "journal", name = "name", hash = "hash", key = "key", node = "node", time = 0.5, error = "error" }

---@param dead any A queue or a journal.
---@param letter table
---@return string|nil bytes
---@return any err
local function encode(dead, letter)
  if dead.kind == "queue" then
    return core.object_encode(dead[1], letter)
  end
  return dead.codecs:encode(MESSAGE, letter)
end

---Raise unless `dead` can take letters. Otherwise the mistake would show only at the first bad entry.
---@param log holt.Log
---@param dead any
---@param what string
function M.check(log, dead, what)
  local is_journal = getmetatable(dead) == getmetatable(log)
  local is_other_journal = is_journal and dead ~= log
  if type(dead) == "string" then
    arguments.refuse(what, "option 'dead' must be a queue, or another journal, not its name; write dead = node:queue(%q)", dead)
  elseif not is_other_journal and rawget(dead, "kind") ~= "queue" then
    arguments.refuse(what, "option 'dead' must be a queue, or another journal")
  end
  local bytes, err = encode(dead, SAMPLE)
  if not bytes then
    arguments.refuse(what, "option 'dead': '%s' cannot store a letter, which is a table (%s); give it the codec 'json' or 'msgpack'",
      dead.name, err.message)
  end
end

---The entry as it is stored, since the handler may have changed its copy. Nil if it is damaged, or retention has dropped it.
---@param log holt.Log
---@param position integer
---@return holt.Entry|nil
local function read_again(log, position)
  local list = core.journal_read(log[1], position, 1, nil, position + 1)
  if not list or not list[1] then
    return nil
  end
  return (reader.decode(log, list[1]))
end

---@param handler table
---@param position integer
---@param err holt.Error|table
---@param entry? holt.Entry Absent if the entry cannot be read. The error then tells what is known of it.
---@return table letter
---@return string id It is the same at each replica, so that a repeat after a crash is dropped.
function M.new(handler, position, err, entry)
  local log = handler.log
  local source = err.entry or { hash = err.hash }
  if entry then
    source = read_again(log, position) or entry
  end
  local letter = {
    journal = log.name,
    name = source.name,
    hash = source.hash,
    key = source.key,
    node = source.node,
    time = source.time,
    error = show.cut(show.utf8(err.message), ERROR_MAX),
  }
  if not encode(handler.dead, letter) then -- A key may have any bytes, which a codec may refuse.
    letter.key = nil
  end
  if entry then
    letter.payload = source.payload
  end
  local identity = source.hash or ("%s/%d"):format(log.id, position)
  local cause = string.pack("s1s1s1s1", log.name, handler.group or "", handler.cursor or "", identity)
  return letter, core.to_hex(core.digest("sha256", cause))
end

---Try once to store a letter. If its payload is too large or cannot be encoded, the letter is stored without it.
---@param dead any
---@param letter table
---@param id string
---@return holt.Error|nil refusal
function M.store(dead, letter, id)
  local result, err
  if dead.kind == "queue" then
    result, err = dead:put(letter, { id = id })
  else
    result, err = dead:emit(MESSAGE, letter, { id = id })
  end
  if result ~= nil then -- A put gives false for a letter that the queue has had.
    return nil
  elseif UNFIT[err.code] and letter.payload ~= nil then
    letter.payload = nil
    return M.store(dead, letter, id)
  end
  return err
end

return M
