--- A *target* is how a client names an object to its member: kind, name, options, and the codec by which the keys are ordered.
-- @module holt.backend.client.target
local core = require("holt.core")
local errors = require("holt.errors")

local M = {}

local RAW = core.constants.codec.raw

---@class holt.Target
---@field node holt.Node
---@field kind? string Absent in a read about no object.
---@field name? string
---@field is_checked? boolean The member has found no object of another kind or other options under the name.
---@field subject string For messages.
---@field text string|false What the member gets.
---@field copy? holt.Copy It answers the reads.
---@field timeout number
---@field has_prefixes? boolean The member can tell which keys have a prefix.
---@field is_large? boolean The last loop over the whole record was too long for a lookup.

---@type table<holt.Box, holt.Target>
local of_boxes = setmetatable({}, { __mode = "k" })

---@param box holt.Box
---@return holt.Target
function M.of(box)
  if not of_boxes[box] then
    local node, kind, name, options, key_codec, timeout = core.object_about(box)
    of_boxes[box] = {
      node = node,
      kind = kind,
      name = name,
      subject = ("%s '%s'"):format(kind, name),
      text = string.pack("<s1s1s2B", kind, name, options, key_codec or RAW),
      timeout = timeout > 0 and timeout or node.cluster_settings.request_timeout,
      has_prefixes = key_codec ~= false,
    }
  end
  return of_boxes[box]
end

---An object of any options.
---@param node holt.Node
---@param kind string "object": of any kind.
---@param name string
---@return holt.Target|nil target Nil: no object can have this name.
function M.named(node, kind, name)
  if name == "" or #name > 255 or name:find("\0", 1, true) then
    return nil
  end
  local text = string.pack("<s1s1s2B", kind, name, "", RAW)
  local subject = ("%s '%s'"):format(kind, name)
  return { node = node, kind = kind, name = name, subject = subject, text = text, timeout = node.cluster_settings.request_timeout }
end

---For a read about all objects.
---@param node holt.Node
---@return holt.Target
function M.all(node)
  return { node = node, subject = "the list of objects", text = false, timeout = node.cluster_settings.request_timeout }
end

---The error of a question, with the name of the object.
---@param target holt.Target
---@param err holt.Error
---@return holt.Error
function M.blame(target, err)
  local reason = err.message:match("^a read: (.*)$")
  return reason and errors.new(err.code, ("%s: %s"):format(target.subject, reason)) or err
end

return M
