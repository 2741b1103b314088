--- The schemas that a journal has had, and whether it may take another one. Three notes of the journal hold them:
--
-- - `schema` is the current schema.
-- - `schema.earlier` lists the earlier schemas that know more than the current one. They say what its unused numbers have meant.
-- - `schema.replaced` has the digest of each replaced schema, with the position at which that happened.
-- @module holt.journal.history
local compatible = require("holt.journal.compatible")
local core = require("holt.core")
local lists = require("holt.util.lists")
local notes = require("holt.journal.notes")
local schemas = require("holt.schema")

local M = {}

local BATCH = 256

---@alias holt.Misreading fun(name: string, bytes: string): string|nil Says how an entry would be misread.

---@class holt.SchemaHistory
---@field current holt.Schema|nil
---@field schemas holt.Schema[] The current schema and the earlier ones, the newest first. Empty while there are no entries.
---@field package replaced table<string, integer>
---@field private box userdata
local History = {}
History.__index = History

---@param schema holt.Schema
---@return string
local function digest_of(schema)
  return core.to_hex(core.digest("sha256", schema:bytes()))
end

---@param box userdata
---@return holt.SchemaHistory
function M.load(box)
  local self = setmetatable({ box = box, schemas = {}, replaced = {} }, History)
  local kept = core.journal_note(box, "schema")
  local first, after = core.journal_bounds(box)
  self.current = kept and schemas.load(kept)
  if self.current and first ~= after then
    self.schemas[1], self.replaced = self.current, notes.get(box, "schema.replaced")
    for _, bytes in ipairs(notes.get(box, "schema.earlier")) do
      self.schemas[#self.schemas + 1] = schemas.load(bytes)
    end
  end
  return self
end

---The position at which the journal has replaced this schema; nil if it has not.
---@param schema holt.Schema
---@return integer|nil
function History:replaced_at(schema)
  return self.replaced[digest_of(schema)]
end

---The schemas that know more than this one.
---@param schema holt.Schema
---@return holt.Schema[]
function History:beyond(schema)
  return lists.filter(self.schemas, function(old)
    return compatible.problems(old, schema) ~= nil
  end)
end

---A function that finds the entries which `schema` would misread; nil if there can be none.
---@param schema holt.Schema
---@return holt.Misreading|nil
function History:misreading(schema)
  local readers = {}
  for _, old in ipairs(self.schemas) do
    if compatible.conflicts(old, schema, self.current) then
      readers[#readers + 1] = compatible.reader(old, schema, self.current)
    end
  end
  return readers[1] and function(name, bytes)
    for _, difference in ipairs(readers) do
      local text = difference(name, bytes)
      if text then
        return text
      end
    end
    return nil
  end
end

-- Describe the first entry that is misread. It can be anywhere, because an entry may arrive before its schema does.
-- A damaged entry is judged when it is read after its repair.
---@param box userdata
---@param misreading holt.Misreading
---@param may_yield boolean
---@return string|nil
---@return holt.Error? err A read has failed, so the answer is unknown.
local function find_misread(box, misreading, may_yield)
  local position, limit = core.journal_bounds(box)
  while true do
    local entries, after, err = core.journal_read(box, position --[[@as integer]], BATCH, nil, limit --[[@as integer]])
    if not entries then
      return nil, after --[[@as holt.Error]]
    end
    for _, entry in ipairs(entries) do
      local text = misreading(entry.name, entry.payload)
      if text then
        return ("at position %d, %s"):format(entry.position, text)
      end
    end
    if err and (err.code ~= "corrupt" or after <= position) then
      return nil, err
    elseif after <= position then
      return nil
    elseif may_yield then
      core.sleep(0)
    end
    position = after --[[@as integer]]
  end
end

---Why the journal cannot take this schema; nil if it can. Entries are read only when it goes back to a narrower schema.
---@param schema holt.Schema
---@param may_yield boolean
---@return string|nil
---@return holt.Error? err A read has failed, so the answer is unknown.
function History:conflict(schema, may_yield)
  for _, old in ipairs(self.schemas) do
    local problems = compatible.conflicts(old, schema, self.current)
    if problems and problems ~= compatible.conflicts(old, self.schemas[1], self.current) then
      if not self:replaced_at(schema) then
        return problems
      end
      return find_misread(self.box, assert(self:misreading(schema)), may_yield)
    end
  end
  return nil
end

---Make this schema the current one.
---@param schema holt.Schema
function History:store(schema)
  local box, current = self.box, self.current
  if current and current:bytes() == schema:bytes() then
    return
  elseif current and self.schemas[1] == current then
    self.replaced[digest_of(current)] = select(2, core.journal_bounds(box))
  end
  local earlier = {}
  for i, old in ipairs(self:beyond(schema)) do
    earlier[i] = old:bytes()
  end
  notes.set(box, "schema.earlier", earlier)
  notes.set(box, "schema.replaced", self.replaced)
  core.journal_set_note(box, "schema", schema:bytes())
end

---The same, and forget the schemas that it conflicts with.
---@param schema holt.Schema
function History:accept(schema)
  local count = #self.schemas
  self.schemas = lists.filter(self.schemas, function(old)
    return not compatible.conflicts(old, schema, self.current)
  end)
  if #self.schemas < count then
    self.replaced, self.current = {}, nil
  end
  self:store(schema)
end

---An entry is written with a schema that may never become the current one.
---@param schema holt.Schema
function History:remember(schema)
  local earlier = notes.get(self.box, "schema.earlier")
  if not self.current then
    self:store(schema)
  elseif compatible.problems(schema, assert(self.current)) and not lists.find(earlier, schema:bytes()) then
    table.insert(earlier, 1, schema:bytes())
    notes.set(self.box, "schema.earlier", earlier)
  end
end

return M
