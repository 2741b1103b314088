--- Encodes the requests of a remote map to its store, and the answers, as bytes for the cluster's log. Pure.
--
-- A request: verb, flags, a number that identifies its answer, then texts. An answer: for each entry whether it was done, and an
-- optional text; or, after a byte 2, the store's message for a refusal.
-- @module holt.remote_map.messages
local M = {}

M.SILENT = 1 -- flag: no events
M.FOREIGN = "OTHERCLUSTER " -- It begins the refusal of a store that belongs to a cluster of another name.

---@class holt.RemoteAsked
---@field verb string
---@field flags integer
---@field nonce integer
---@field texts string[]
---@field step integer The step of the last write up to here.
---@field is_write boolean
---@field begins boolean The present content of the store is taken over.

---The number of texts for each entry, for the verbs that write.
M.WRITES = { set = 2, insert = 2, update_if = 3, remove = 1, remove_if = 2, clear = 0 }

---@param verb string
---@param flags integer
---@param nonce integer
---@param texts string[]
---@return string
function M.ask(verb, flags, nonce, texts)
  local parts = { string.pack("<s1Bi8", verb, flags, nonce) }
  for i, text in ipairs(texts) do
    parts[i + 1] = string.pack("<s4", text)
  end
  return table.concat(parts)
end

---@param bytes string As the cluster returns it: with its step.
---@return holt.RemoteAsked
function M.asked(bytes)
  local step, marks, verb, flags, nonce, at = string.unpack("<I8Bs1Bi8", bytes)
  local texts = {}
  while at <= #bytes do
    texts[#texts + 1], at = string.unpack("<s4", bytes, at)
  end
  return { verb = verb, flags = flags, nonce = nonce, texts = texts, step = step, is_write = marks & 1 ~= 0, begins = marks & 2 ~= 0 }
end

---The answer that a store has kept for the step of this write. A restored cluster gives that step to another write, which has none.
---@param asked holt.RemoteAsked
---@param answer? string
---@param nonce? integer Of the request that has got the answer. An answer stored by release 0.4 has none.
---@return string|nil
function M.kept_answer(asked, answer, nonce)
  if nonce == nil or nonce == asked.nonce then
    return answer
  end
end

---One entry of an answer.
---@param done boolean
---@param text string|false|nil
---@return string
function M.entry(done, text)
  return (done and "\1" or "\0") .. (text and string.pack("<Bs4", 1, text) or "\0")
end

---@param text string
---@return string
function M.refusal(text)
  return "\2" .. text
end

---Whether this is the write of `resume`, which has no entries.
---@param asked holt.RemoteAsked
---@return boolean
function M.is_resume(asked)
  return asked.verb == "set" and #asked.texts == 0
end

---Whether an operation may run on the store of a cluster with another name: a read of a map that has had no write, or the `resume`
---that takes the store over. A later read would hide that the other cluster has replaced this one's entries.
---@param asked holt.RemoteAsked
---@return boolean
function M.may_use_foreign(asked)
  return asked.step == 0 or (asked.begins and M.is_resume(asked))
end

---The answer of `get` for these keys.
---@param keys string[]
---@param get fun(key: string): string|false|nil
---@return string
function M.found(keys, get)
  local parts = {}
  for i, key in ipairs(keys) do
    local value = get(key)
    parts[i] = M.entry(value and true or false, value)
  end
  return table.concat(parts)
end

---Carry out a write of entries, and return its answer.
---@param asked holt.RemoteAsked
---@param get fun(key: string): string|false|nil
---@param put fun(key: string, value: string|false) False: remove the entry.
---@return string
function M.write(asked, get, put)
  local parts, texts, verb, width = {}, asked.texts, asked.verb, M.WRITES[asked.verb]
  local is_if = verb == "update_if" or verb == "remove_if"
  for i = 1, #texts, width do
    local old = get(texts[i])
    local does = verb == "set" or (verb == "insert" and not old) or (verb == "remove" and old) or (is_if and old == texts[i + width - 1])
    if does then
      put(texts[i], verb ~= "remove" and verb ~= "remove_if" and texts[i + 1])
    end
    parts[#parts + 1] = M.entry(does and true or false, not (does and is_if) and old)
  end
  return table.concat(parts)
end

---@param bytes string
---@return boolean[]|nil done
---@return (string|false)[]|string texts Or the store's message for a refusal.
function M.answer(bytes)
  if bytes:byte() == 2 then
    return nil, bytes:sub(2)
  end
  local done, texts, at = {}, {}, 1
  while at <= #bytes do
    local is_done, has_text
    is_done, has_text, at = string.unpack("BB", bytes, at)
    done[#done + 1] = is_done == 1
    texts[#done] = false
    if has_text == 1 then
      texts[#done], at = string.unpack("<s4", bytes, at)
    end
  end
  return done, texts
end

---The same answer without its texts, for one that is too large for the log.
---@param bytes string
---@return string
function M.shortened(bytes)
  local done, parts = M.answer(bytes), {}
  for i, is_done in ipairs(done or {}) do
    parts[i] = M.entry(is_done)
  end
  return table.concat(parts)
end

return M
