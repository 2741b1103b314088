--- The retained changes that lead from a copy without a mark to the entries that a comparison has found.
-- If they lead there, listeners get each of them, as after any other outage. If they lead elsewhere, the cluster has gone back.
-- @module holt.backend.client.copy.replay
local defer = require("holt.util.defer")
local entries = require("holt.objects.entries")
local must = require("holt.util.must")

local M = {}

local FIELDS = 5 -- of a change in a list of core.object_past: type, key, old, new, revision

---@param list any[]
---@param since integer All changes of the list are later.
---@return string page The changes after the last clear.
---@return boolean is_cleared
function M.page_of(list, since)
  local parts, is_cleared = {}, false
  for at = 1, #list, FIELDS do
    if list[at] == "clear" then
      parts, is_cleared = {}, true
    elseif list[at] ~= "destroy" then
      assert(list[at + 4] > since)
      parts[#parts + 1] = entries.pack(list[at + 1], list[at + 3], list[at + 4])
    end
  end
  return table.concat(parts), is_cleared
end

---The member's changes after the copy's revision, up to `revision`.
---@param copy holt.Copy
---@param revision integer
---@param question holt.CopyQuestion
---@return holt.CopyStep[]|nil steps Nil: they are not retained.
function M.fetch(copy, revision, question)
  local steps, since = {}, copy.revision
  while since < revision do
    local list, upto = question("watches.poll", copy.target.text, since, copy.prefix, 0, true)
    if not list or upto <= since then
      return nil
    end
    local length = #list
    while length > 0 and list[length] > revision do
      length = length - FIELDS
    end
    list = table.move(list, 1, length, 1, {})
    steps[#steps + 1] = { from = since, upto = math.min(upto, revision), list = list }
    since = upto
  end
  return steps
end

---Whether the steps turn the copy into this tree.
---@param copy holt.Copy
---@param steps holt.CopyStep[]
---@param goal holt.Entries
---@return boolean
function M.leads_to(copy, steps, goal)
  local tree = copy.entries:share()
  local _ <close> = defer(function() entries.free(tree) end)
  for _, step in ipairs(steps) do
    local page, is_cleared = M.page_of(step.list, step.from)
    if is_cleared then
      entries.free(tree)
      tree = copy:empty()
    end
    must(tree:apply(page))
  end
  for page in entries.difference(tree, goal) do
    if page ~= "" then
      return false
    end
  end
  return true
end

return M
