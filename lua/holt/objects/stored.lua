--- `node:object(name)`: the handle of an object whose kind and codecs the caller does not know.
-- @module holt.objects.stored
local classes = require("holt.objects.classes")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local prompt = require("holt.script.prompt")
local registry = require("holt.objects.registry")

local CODECS = { [0] = "raw", "msgpack", "json" }
local RULES = {
  kinds = { "table", is_list = true },
  default = { "string", values = { "map", "queue", "record", "counter", "emitter" } },
  any_codec = { "boolean" },
  linearizable = { "boolean" },
  timeout = { "seconds" },
}

---The options of a handle that agrees with the stored codecs: the inverse of `codecs.agreement`.
---@param kind string
---@param agreement string
---@return table|nil options
---@return boolean? has_unknown_codec
local function options_of(kind, agreement)
  if #agreement == 0 or kind == "counter" then
    return nil
  end
  local given, place, has_unknown = {}, 3, false
  local function codec(id)
    has_unknown = has_unknown or not CODECS[id]
    return CODECS[id] or codecs.unknown(id)
  end
  if kind == "map" or kind == "remote_map" then
    given.key_codec, given.value_codec = codec(agreement:byte(1)), codec(agreement:byte(2))
  elseif kind ~= "emitter" then
    given.codec = codec(agreement:byte(2))
  end
  while place <= #agreement do
    local id, field
    id, field, place = string.unpack("<Bs1", agreement, place)
    given.codecs = given.codecs or {}
    given.codecs[field] = codec(id)
  end
  return given, has_unknown
end

---@param node holt.Node
---@param name string
---@param timeout? number
---@return { kind: string, options: string }|nil about
---@return holt.Error? err
local function describe(node, name, timeout)
  if timeout then
    node.backend.limit_read(name, timeout)
  end
  return node.backend.describe(node, name)
end

---An object that this node does not know may be new: the lookup is repeated after a barrier, or once this member has the state.
---@param node holt.Node
---@param name string
---@param opts table
---@return { kind: string, options: string }|nil about
---@return holt.Error? err
local function look_up(node, name, opts)
  local about, problem = describe(node, name, opts.timeout)
  if not about and not problem then
    local ok, err = true, nil ---@type boolean|nil, holt.Error|nil
    if opts.linearizable ~= false then
      ok, err = node:barrier(opts.timeout)
    elseif not core.cluster_has_state(node) then
      ok, err = core.cluster_wait(node, "state", opts.timeout or node.cluster_settings.request_timeout)
    end
    if not ok then
      return nil, err
    end
    return describe(node, name, opts.timeout)
  end
  return about, problem
end

---@param name string
---@param kind string
---@param kinds? string[]
---@return holt.Error|nil
local function kind_problem(name, kind, kinds)
  local words = {}
  for i, wanted in ipairs(kinds or { kind }) do
    if wanted == kind then
      return kind == "semaphore" and errors.new("unsupported", ("'%s' is a lock; node:holders lists its holders"):format(name)) or nil
    end
    words[i] = object.a(wanted)
  end
  return errors.new("wrong_kind", ("'%s' is %s, not %s"):format(name, object.a(kind), table.concat(words, " or ")))
end

---The kind of which the script has a handle. The object exists only from its first write on.
---@param node holt.Node
---@param name string
---@param default string
---@return string|nil
local function opened_kind(node, name, default)
  if registry.first_of_script(node, default, name) then
    return default
  end
  for kind in pairs(object.KINDS) do
    if registry.first_of_script(node, kind, name) then
      return kind
    end
  end
end

---@param node holt.Node
---@param name string
---@param opts? holt.ObjectOptions
---@return any handle
---@return boolean|holt.Error is_new
return function(node, name, opts)
  opts = options.check("node:object", opts, RULES)
  local kind, about, err = opts.default and opened_kind(node, name, opts.default), nil, nil
  if not kind then
    about, err = look_up(node, name, opts)
    kind = about and about.kind or opts.default
    err = not (err and err.code == "denied" and opts.default) and err or nil -- the handle's calls name the right that they lack
  end
  err = err or kind and kind_problem(name, kind, opts.kinds)
  if err then
    return nil, err
  elseif not kind then
    return errors.fail("not_found", ("there is no object '%s'%s"):format(name, opts.linearizable == false and " here" or ""))
  end
  local own = registry.first_of_script(node, kind, name)
  if own then
    return own, false
  end
  local given, has_unknown_codec = options_of(kind, about and about.options or "")
  if has_unknown_codec and not opts.any_codec then
    local of_prompt = prompt.call(registry.first_of_script, node, kind, name) -- No other handle can read this object.
    if of_prompt then
      return of_prompt, false
    end
    return errors.fail("unsupported", ("%s '%s' has a codec of its script's own; open it in the script"):format(kind, name))
  end
  return classes.of(kind).new(node, name, given, 1), true
end
