--- What `map:update` and `map:update_if` do with the TTL or lease of their entry.
--
-- If neither the call nor the handle says what becomes of it, they raise: a counter must still expire, and a sold seat must not.
-- The check is made at a revision of the entry, on which the write depends. A `touch` changes no revision, so the write also keeps
-- any expiry that has been added since the check.
-- @module holt.objects.expiry
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")
local options = require("holt.util.options")

local M = {}

local IF = object.IF
local UPDATE_VALUE = object.ops("map").update_value

local REFUSAL = "%s: this entry of map '%s' has a TTL or a lease; pass keep_ttl = true to keep it, or ttl = 0 to remove it"

---Raise at the script's line.
---@param what string
---@param map table
function M.refuse(what, map)
  error(REFUSAL:format(what, map.name), options.script_level())
end

---What a write does with an expiry. "replace" includes its removal.
---@alias holt.ExpiryRule "keep"|"replace"|"refuse"

---@param map table
---@param opts { ttl?: number, lease?: table, keep_ttl?: boolean }
---@return holt.ExpiryRule
function M.rule_of(map, opts)
  if opts.keep_ttl then
    return "keep"
  elseif opts.keep_ttl == false or opts.lease then
    return "replace"
  elseif opts.ttl or map.ttl then
    return "replace"
  end
  return "refuse"
end

---Decide by the entry, if the call and the handle say nothing: only an entry that expires is refused.
---The caller must have read the entry just before, in a transaction or in `with_keys`.
---@param map table
---@param key any
---@return holt.ExpiryRule|nil
---@return holt.Error? err
function M.rule_of_entry(map, key)
  local expiry, err = map.node.backend.expiry_of(map[1], key)
  if not expiry then
    return nil, err
  elseif expiry == "none" then
    return "keep"
  elseif expiry == "no_ttl" then
    return "replace" -- A member of 0.9.0 does not report a lease. Keeping one unseen could make the new value expire.
  end
  return "refuse"
end

---Read an entry, together with its `rule_of_entry`.
---@param map table
---@param keys any[] One key.
---@return integer|nil revision
---@return any found Or the error.
---@return holt.ExpiryRule? rule
local function read_with_rule(map, keys)
  local revision, found = core.object_item(map[1], keys[1])
  if not revision then
    return nil, found
  end
  local rule, err = M.rule_of_entry(map, keys[1])
  if not rule then
    return nil, err
  end
  return revision, found, rule
end

---Convert the results of a swap's command to those of `update_if`.
---@param map table
---@param key any
---@param ok boolean|nil
---@param done any
---@param bytes? (string|false)[]
---@return boolean|nil is_done
---@return any found Or the error.
local function swapped(map, key, ok, done, bytes)
  if ok == nil then
    return object.later(done, function(...) return swapped(map, key, ...) end)
  elseif ok and done[1] then
    return true
  elseif ok then -- At a client, the member has put the present value into its refusal.
    return false, object.decode(map[1], assert(bytes)[1])
  end
  local revision, found = core.object_item(map[1], key)
  if not revision and found then
    return nil, found
  end
  return false, found
end

---Let the state machine compare the values: see runtime/objects/collections/swap.h. If the guard fails, the result is false although
---the expected value is there.
---@param map table
---@param key any
---@param value any
---@param expected any
---@param is_guarded boolean
---@param deadline number
---@return boolean|nil is_done
---@return any found Or the error.
local function swap(map, key, value, expected, is_guarded, deadline)
  if map.closed then
    return errors.fail("closed", object.CLOSED:format(map.kind, map.name))
  end
  local keys, values = object.encoded(map, { { key = key, value = value }, { value = expected } })
  if not keys then
    return nil, values
  end
  local conditions = { 1, IF.equal, keys[1], values[2], 0 }
  if is_guarded then
    table.move({ 1, IF.revision, keys[1], false, core.map_lasting_revision(map[1], key) }, 1, 5, 6, conditions)
  end
  local ops = { 1, UPDATE_VALUE, keys[1], values[1], false }
  return swapped(map, key, object.submit(map.node, deadline, false, { map[1] }, conditions, ops, true))
end

---`map:update_if` under the rule "keep" or "refuse".
---@param map table
---@param key any
---@param value any
---@param expected any
---@param opts { timeout?: number, fence?: integer } Checked.
---@param rule holt.ExpiryRule
---@return boolean|nil is_done
---@return any found Or the error.
function M.update_if(map, key, value, expected, opts, rule)
  local box = map[1]
  local deadline = core.now() + (opts.timeout or core.cap_timeout(map.timeout))
  local function compare_here(wanted, equal)
    local more = { fence = opts.fence, equal = equal }
    local entry_rule = rule
    if rule == "refuse" then
      more.read = function()
        local revision, found
        revision, found, entry_rule = map.node.backend.with_keys(map, { key }, read_with_rule)
        return revision, found
      end
    end
    local function choose_op()
      if entry_rule == "refuse" then
        M.refuse("map:update_if", map)
      end
      return entry_rule == "keep" and "update_value" or "set"
    end
    return object.compare_and(map, box, choose_op, key, value, wanted, math.max(0, deadline - core.now()), more)
  end
  if opts.fence or not map.is_canonical then
    return compare_here(expected)
  end
  local function has_same_bytes(found, wanted)
    return core.object_encode(box, found) == core.object_encode(box, wanted)
  end
  return codecs.write_if_equal(expected, function(wanted)
    local is_done, found = swap(map, key, value, wanted, rule == "refuse", deadline)
    if is_done == nil then
      return nil, found
    elseif is_done or found == nil then
      return is_done
    elseif not has_same_bytes(found, wanted) then
      return false, found
    end
    return compare_here(wanted, has_same_bytes)
  end)
end

return M
