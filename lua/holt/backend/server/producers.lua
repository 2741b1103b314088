--- What a member does for a client that has the right `produce` to a queue, and may not read it: it tells the codec and the options,
-- and nothing about the jobs. The other side is holt.backend.client.producer.
-- @module holt.backend.server.producers
local core = require("holt.core")
local kinds = require("holt.objects.object.kinds")
local must = require("holt.util.must")

local M = { now = {} }

local RAW = core.constants.codec.raw

---@class holt.ProducerView
---@field about? { kind: string, options: string } Absent if there is no such object.
---@field stamp? integer This field and the next are as `core.object_jobs` gives them.
---@field settings? table

---@param asker holt.Asker
---@param name string
---@return holt.ProducerView
function M.now.describe(asker, name)
  must(asker:may_produce(name))
  local _ <close>, about = core.object_view(asker.node, name)
  local box = core.object_new(asker.node, kinds.KINDS.queue.number, name, about and about.options or "", RAW, RAW)
  local figures = core.object_jobs(box, 0, true) or {}
  core.object_close(box)
  return { about = about and { kind = about.kind, options = about.options }, stamp = figures.stamp, settings = figures.settings }
end

return M
