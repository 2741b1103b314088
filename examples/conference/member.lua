-- A member keeps the state of the conference, and records its clips.
local holt = require "holt"

local node = holt.node { cluster = { members = 3 } }
local model = require "model"(node)

model.clips:work(function(clip, job)
  holt.sleep(0.1) -- This stands for the encoding.
  return node:txn(function(t)
    t:set(model.recorded, clip.room, (t:get(model.recorded, clip.room) or 0) + 1)
    t:ack(job)
  end)
end)
