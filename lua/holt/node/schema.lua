--- The codec `protobuf` of a node's events, whose schema a reload reads again.
-- @module holt.node.schema
local codec = require("holt.codec")
local versioned = require("holt.script.versioned")

local M = {}

local versions_of = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, holt.Versioned>

---Replace the codec `protobuf` among the codecs of a new node by one that follows reloads.
---@param node holt.Node
---@param customs table<integer, table>
function M.attach(node, customs)
  local versions = versioned.new(customs[codec.protobuf_id])
  versions_of[node] = versions
  customs[codec.protobuf_id] = {
    encode = function(...)
      local bytes, err = versions:get().encode(...)
      if not bytes and versions:former() then -- The handlers of the former run finish with its schema.
        bytes = versions:former().encode(...)
      end
      if not bytes then
        return nil, err
      end
      return bytes
    end,
    decode = function(bytes)
      return versions:get().decode(bytes)
    end,
  }
end

---Read the schema for a new run of the script. Raises if it is broken.
---@param node holt.Node
---@param schema string|holt.Schema
function M.renew(node, schema)
  versions_of[node]:set(codec.plan({ schema = schema }).customs[codec.protobuf_id])
end

return M
