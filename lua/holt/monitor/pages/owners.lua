--- The owners of a map, for the dashboard's view of that map.
-- @module holt.monitor.pages.owners
local api = require("holt.api")
local core = require("holt.core")
local privacy = require("holt.monitor.privacy")
local register = require("holt.owners.register")
local registry = require("holt.objects.registry")
local show = require("holt.util.show")
local texts = require("holt.monitor.pages.texts")

---Make the users' texts of a node, a key or a failure fit for the page and its visitor.
---@param visit holt.Visit
---@param part table
---@return table shown
local function shown(visit, part)
  local failures = {}
  for i, failure in ipairs(part.failing_keys or {}) do
    failures[i] = shown(visit, failure)
    failures[i].key = texts.failing_key(failures[i].key, failure.is_string)
  end
  return {
    node = texts.text(part.node), key = texts.text(part.key), error = privacy.error_text(visit.rules, texts.text(part.error)),
    problem = part.problem and texts.text(part.problem.message), state = part.state, is_leaving = part.is_leaving,
    partitions = part.partitions, keys = part.keys, failing = part.failing, failing_keys = failures[1] and failures,
  }
end

---The node and state of the first key that the search field names.
---@param visit holt.Visit
---@param word string
---@return table|nil
local function find_key(visit, word)
  for _, key in ipairs(texts.keys_named(word)) do
    local ok, answer = pcall(visit.ask, api.by_name.owner_list, { name = visit.query.name, key = key, stale = true })
    if ok and answer.found then
      answer.key = show.text(key)
      return shown(visit, answer)
    end
  end
end

---@param visit holt.Visit
---@return table
return function(visit)
  local name = visit.query.name or ""
  if not visit.node.cluster_settings.has_cluster or not registry.describe(visit.node, register.PREFIX .. name) then
    return {}
  end
  local search = visit.query.find and core.go_quiet(find_key, visit, visit.query.find)
  local answer = visit.ask(api.by_name.owner_list, { name = name, stale = true })
  for i, share in ipairs(answer.nodes) do
    answer.nodes[i] = shown(visit, share)
  end
  if search then -- It runs beside the list, so that a frozen node costs one timeout and not two.
    answer.key = select(2, search:join())
  end
  return answer
end
