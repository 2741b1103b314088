--- The objects that clients ask about. A *target* is a text that names one: see holt.backend.client.target.
-- @module holt.backend.server.targets
local core = require("holt.core")
local kinds = require("holt.objects.object.kinds")
local must = require("holt.util.must")

local M = {}

local RAW = core.constants.codec.raw
local ANY = "object" -- in the place of a kind: whichever the object has

---@class holt.ServedTarget
---@field node holt.Node
---@field kind string
---@field name string
---@field options string
---@field box holt.Box Its keys and values are bytes.
---@field ordered holt.Box It knows the order and the prefixes of the keys.

---@type table<holt.Node, table<string, holt.ServedTarget>>
local known = setmetatable({}, { __mode = "k" })

---@param node holt.Node
---@param text string
---@return holt.ServedTarget
local function new(node, text)
  local kind, name, options, key_codec = string.unpack("<s1s1s2B", text)
  if kind == ANY then
    local _ <close>, about = core.object_view(node, name)
    kind = about and about.kind or "map"
  end
  local number = assert(kinds.KINDS[kind], "not a kind").number
  local box = core.object_new(node, number, name, options, RAW, RAW)
  local ordered = key_codec == RAW and box or core.object_new(node, number, name, options, key_codec, RAW)
  return { node = node, kind = kind, name = name, options = options, box = box, ordered = ordered }
end

---The object that a client means. Raises if the client may not read it.
---@param asker holt.Asker
---@param text any
---@return holt.ServedTarget
function M.of(asker, text)
  local node = asker.node
  known[node] = known[node] or setmetatable({}, { __mode = "v" })
  local target = known[node][text]
  if not target then
    target = new(node, text)
    known[node][text] = string.unpack("s1", text) ~= ANY and target or nil
  end
  must(asker:may_read(target.name))
  return target
end

---The figures of queues, as `core.queue_figures` gives them, for a client. The number of a queue's dead letters is a figure of that
---queue, also if the client may not read the queue that holds them. With `from` such a holder is named, so that reading it is denied.
---@param asker holt.Asker
---@param most integer
---@param from? string
---@param prefix? string
---@return table[]
function M.figures(asker, most, from, prefix)
  if from then
    must(asker:may_read(from))
  end
  local list, hidden = {}, {}
  for _, queue in ipairs(core.queue_figures(asker.node, most, from, prefix)) do
    if asker:may_read(queue.name, true) then
      list[#list + 1] = queue
    elseif from then
      list[#list + 1] = { name = queue.name, letters = { [from] = queue.letters[from] } }
    else
      for origin, count in pairs(queue.letters) do
        hidden[origin] = (hidden[origin] or 0) + count
      end
    end
  end
  for _, queue in ipairs(list) do
    queue.letters[queue.name] = hidden[queue.name] or queue.letters[queue.name]
  end
  return list
end

---The revision of the last change of an object; 0: it does not exist.
---@param target holt.ServedTarget
---@return integer
function M.revision(target)
  return (select(2, must(core.object_size(target.box))))
end

return M
