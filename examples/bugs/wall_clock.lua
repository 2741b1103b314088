-- Trust in wall clocks: the newest write is taken to be the one with the latest time.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node { cluster = { members = 3 } }
local page = node:map("page", { initial = { stamp = 0 } })

assert(page:ready { timeout = 60 })
holt.every(1, function()
  local before = assert(page:get("stamp", { linearizable = true }))
  local stamp = is_fixed and math.max(os.time(), before + 1) or os.time()
  assert(stamp >= before, "an edit looks older than the page that it changes")
  page:update_if("stamp", stamp, before)
end)
