--- The options of the writes of one key of a map. The checks and the choice of a fast path derive from this list, and scripts/reference
-- writes the annotations from it. See docs/internals/recipes.md.
-- @module holt.objects.write_options
local lists = require("holt.util.lists")

local M = {}

---A row is also the rule for its value: it begins with the type, and may have bounds. A write with the option takes a fast path only if
---the row says that this path obeys it.
---@class holt.MapWriteOption: holt.OptionRule
---@field name string
---@field methods string[] The methods of a map that take it. Those of a transaction begin with "t:".
---@field is_direct? boolean `set`, `insert` and `remove` obey it when they call `core.object_write`.
---@field is_plain? boolean `update_if` and `remove_if` obey it when they let the state machine compare the values. They do so only
---for a write without a TTL.
---@field annotation? string Its type in the annotations, if that differs.
---@field help? string For the annotations and the reference.

---@type holt.MapWriteOption[]
M.OPTIONS = {
  { "seconds", name = "timeout", methods = { "set", "insert", "remove", "update", "update_if", "remove_if" },
    is_direct = true, is_plain = true, help = "Seconds." },
  { "integer", name = "fence", min = 1, methods = { "set", "insert", "remove", "update", "update_if", "remove_if" } },
  { "seconds", name = "ttl", methods = { "set", "insert", "update", "update_if", "t:set", "t:insert" }, is_direct = true,
    is_plain = true, help = "Seconds until the entry expires; 0: never." },
  { "table", name = "lease", methods = { "set", "insert", "update", "update_if", "t:set", "t:insert" }, annotation = "holt.Lock|holt.Node",
    help = "Instead of `ttl`: expire the entry when this lock is released or lost, or when this node ends." },
  { "boolean", name = "keep_ttl", methods = { "update", "update_if", "t:set" }, is_plain = true,
    help = "An existing entry keeps its expiry or lease. `ttl` and `lease` apply only to a new entry." },
  { "boolean", name = "with_revision", methods = { "set", "insert", "remove" }, is_direct = true,
    help = "Return the write's revision as the third result." },
  { "boolean", name = "with_old", methods = { "set", "remove" }, is_direct = true,
    help = "With false, the write returns no old value. Default: the handle's." },
}

---The rows that at least one of these methods takes.
---@param ... string
---@return holt.MapWriteOption[]
function M.of(...)
  local is_wanted = lists.set({ ... })
  return lists.filter(M.OPTIONS, function(row)
    return lists.any(row.methods, function(method) return is_wanted[method] end)
  end)
end

---The rules for the options of a method.
---@param method string
---@return table<string, holt.OptionRule>
function M.rules(method)
  local rules = {}
  for _, row in ipairs(M.of(method)) do
    rules[row.name] = row
  end
  return rules
end

---Make the test of whether a fast path obeys all options of a call. The test looks up each name, since `pairs` would miss an option
---that the table inherits.
---@param rows holt.MapWriteOption[] Of the methods that have this path.
---@param column "is_direct"|"is_plain"
---@return fun(opts: table): boolean
local function fast_path_test(rows, column)
  local others = lists.pluck(lists.filter(rows, function(row) return not row[column] end), "name")
  local count = #others
  return function(opts)
    for i = 1, count do
      if opts[others[i]] ~= nil then
        return false
      end
    end
    return true
  end
end

local OF_ENTRY = M.of("set", "insert", "remove")

M.are_direct = fast_path_test(OF_ENTRY, "is_direct")
M.are_plain = fast_path_test(M.of("update_if", "remove_if"), "is_plain")

---A copy of the options of a `set`, `insert` or `remove`, with another timeout.
---@param opts table
---@param timeout number
---@return table
function M.with_timeout(opts, timeout)
  local copy = {}
  for _, row in ipairs(OF_ENTRY) do
    copy[row.name] = opts[row.name]
  end
  copy.timeout = timeout
  return copy
end

return M
