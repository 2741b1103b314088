--- `log:drop_place`: remove the place of a group that is out of use, and let no workflow wait for it. It holds the group's lock meanwhile.
-- @module holt.journal.drop_place
local arguments = require("holt.util.arguments")
local errors = require("holt.errors")
local feeds = require("holt.journal.feeds")
local group = require("holt.journal.group")
local must = require("holt.util.must")
local options = require("holt.util.options")
local places = require("holt.journal.place")

local WHAT = "log:drop_place"
local RULES = { group = { "string" }, key = { "string" }, timeout = { "number", min = 0 } }

local function drop(log, id, timeout)
  local lock <close> = must(log.node:lock("holt.group." .. id, { wait = 0, timeout = timeout, try = true }))
  local name = feeds.name_of(id)
  if must(feeds.map(log.node):get(feeds.PREFIX .. name, { linearizable = true, timeout = timeout })) then
    log.node._feeds().release(log.node, log.name, { forget = true, timeout = timeout, name = name })
  end
  return places.new(log, id):drop({ fence = lock.fence, timeout = timeout })
end

---@param log table
---@param name string
---@param given table
---@return boolean|nil was_there
---@return holt.Error? err
return function(log, name, given)
  arguments.expect(WHAT, name, "string", "the name of a message")
  given = options.check(WHAT, given, RULES)
  arguments.expect(WHAT, given.group, "string", "option 'group'")
  group.check(log, given, WHAT)
  local known, full = log.codecs:find(name)
  local id = group.id_of({ log = log, group = given.group, filter = known and full or name, key = given.key } --[[@as any]])
  for _, handler in ipairs(log.handlers) do
    if handler.group and group.id_of(handler) == id then
      return errors.fail("locked", ("%s: group '%s' is in use; remove its handler at every node first"):format(WHAT, given.group))
    end
  end
  local ok, result = pcall(drop, log, id, given.timeout) ---@type boolean, any
  if ok then
    return result
  elseif not errors.is(result) or result.code == "canceled" then
    error(result, 0)
  end
  return nil, result --[[@as holt.Error]]
end
