--- What the specs share that enumerate clusters of one to five members.
local seeds = require("spec.helper.seeds")

local M = {}

---Each size with each set of members down, except all of them. The members are n1, n2 and so on.
---@return { size: integer, up: string[], down: string[], title: string }[]
function M.outages()
  local list = {}
  for size = 1, 5 do
    for down_bits = 0, (1 << size) - 2 do
      local outage = { size = size, up = {}, down = {} }
      for i = 1, size do
        local is_down = down_bits >> (i - 1) & 1 == 1
        table.insert(is_down and outage.down or outage.up, "n" .. i)
      end
      outage.title = ("%d members with [%s] down"):format(size, table.concat(outage.down, " "))
      table.insert(list, outage)
    end
  end
  return list
end

---A replacement for `it` that defines only one spec in `step` in a short run.
---@param it fun(title: string, f: function)
---@param step integer
---@return fun(title: string, f: function)
function M.sampled(it, step)
  local count = 0
  return function(title, f)
    count = count + 1
    if count % seeds.sample_of(1, step) == 0 then
      it(title, f)
    end
  end
end

---Wait for the cluster, let n1 lead, and crash these members.
---@param s holt.Scenario
---@param down string[]
function M.prepare(s, down)
  s:ready()
  s:eval("n1", "assert(node:transfer('n1'))")
  s:run(1)
  for _, name in ipairs(down) do
    s:crash(name)
  end
  s:run(4)
end

return M
