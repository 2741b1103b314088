--- Makes a draft equal to one revision of the member's map, without the history of changes.
--
-- The member walks its entries in chunks. Of each it sends the entries that are newer than the draft, and a hash of all. If the
-- draft's hash differs, as after a removal, the range is split until its parts agree or are small enough to fetch. Only the hashes
-- decide, so a draft may hold anything: a transfer that was cut off, the rest of a damaged file, or another cluster's map.
-- @module holt.backend.client.copy.compare
local ask = require("holt.backend.client.ask")
local defer = require("holt.util.defer")
local entries = require("holt.objects.entries")
local errors = require("holt.errors")
local must = require("holt.util.must")

local RANGES = 64 -- of one question

---@alias holt.CopyRange [string|false, string|false, integer] The key before it, its last key, and the member's count. False: no bound.

---@class holt.CopyDraft
---@field entries holt.Entries
---@field since integer It probably has the entries up to this revision.
---@field reached? { count: integer, revision: integer } How far a comparison came before it was cut off.

---@alias holt.CopyQuestion fun(name: string, ...: any): ...

local last_id = 0 -- The ids are negative, since those of loops are positive.

---@param first any
---@return any ...
local function still_held(first, ...)
  if not first then
    error(errors.new("again", "the member has dropped the revision that the copy was fetching"), 0)
  end
  return first, ...
end

---@param tree holt.Entries
---@param range holt.CopyRange
---@param hash integer
---@return boolean
local function agrees(tree, range, hash)
  local _, last, count, own = tree:scan(range[1], range[2], range[3] + 1)
  if last then
    return false
  end
  return count == range[3] and own == hash
end

---@param tree holt.Entries
---@param range holt.CopyRange
---@param detail string|table[]
---@param differing holt.CopyRange[] Gets the parts that differ.
local function take_detail(tree, range, detail, differing)
  local after, upto = range[1], range[2]
  if type(detail) == "string" then
    for page in entries.pages(tree, after, upto) do
      tree:apply(page, true)
    end
    must(tree:apply(detail))
    return
  end
  for _, part in ipairs(detail) do
    local inner = { after, part[1] or upto, part[2] }
    if not agrees(tree, inner, part[3]) then
      differing[#differing + 1] = inner
    end
    after = part[1]
  end
end

---@param tree holt.Entries
---@param question holt.CopyQuestion
---@param id integer
---@param chunk holt.CopyRange
local function repair(tree, question, id, chunk)
  local differing = { chunk }
  while #differing > 0 do
    local details = still_held(question("copies.split", id, table.move(differing, 1, RANGES, 1, {})))
    for _, detail in ipairs(details) do
      take_detail(tree, table.remove(differing, 1), detail, differing)
    end
  end
end

---@param draft holt.CopyDraft
---@param question holt.CopyQuestion
---@param id integer
---@param revision integer
local function walk(draft, question, id, revision)
  local reached = draft.reached or { count = 0 }
  local after, walked = false, 0
  repeat
    local since = walked < reached.count and reached.revision or draft.since
    local page, last, count, hash = still_held(question("copies.chunk", id, after, since))
    local chunk = { after, last, count }
    must(draft.entries:apply(page))
    if not agrees(draft.entries, chunk, hash) then
      repair(draft.entries, question, id, chunk)
    end
    after, walked = last, walked + count
    if walked >= reached.count then
      draft.reached = { count = walked, revision = revision }
    end
  until not last
end

---It raises the error of a question; the draft keeps what has arrived.
---@param copy holt.Copy
---@param draft holt.CopyDraft
---@param question holt.CopyQuestion
---@return integer revision
return function(copy, draft, question)
  last_id = last_id - 1
  local id = last_id
  local _ <close> = defer(function() ask.notify(copy.node, "views.close", id) end)
  local revision = question("copies.open", id, copy.target.text, copy.prefix)
  walk(draft, question, id, revision)
  return revision
end
