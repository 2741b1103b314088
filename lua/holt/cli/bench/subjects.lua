--- `holt bench bus --only bus_subjects`: events beside few and many subscriptions, under one subject and under many.
-- Each event has one handler. With many subjects and many subscriptions, each subject has another.
local core = require("holt.core")
local report = require("holt.cli.bench.report")

local M = {}

local SUBSCRIPTIONS, SUBJECTS = { 10, 100000 }, { 1, 50000 }

---Let the source ask for subscriptions.
---@param node holt.Node
---@param take function Counts an event.
function M.be_sink(node, take)
  local made = 0
  node:on("control.subscribe", function(count)
    for i = made + 1, count do
      assert(node:on(("flow.raw.%06d.*"):format(i), take))
    end
    made = count
    node:emit("control.subscribed")
  end)
end

---@param node holt.Node
---@param measure fun(metric: string, subjects: string[])
function M.be_source(node, measure)
  for _, subscriptions in ipairs(SUBSCRIPTIONS) do
    local subscribed = core.gate()
    node:once("control.subscribed", function() subscribed:open() end)
    assert(node:emit("control.subscribe", subscriptions))
    assert(subscribed:wait(report.PATIENCE))
    for _, count in ipairs(SUBJECTS) do
      local subjects = {}
      for i = 1, count do
        subjects[i] = ("flow.raw.%06d.%05d"):format(i % subscriptions + 1, i)
      end
      measure(("%dx%d"):format(subscriptions, count), subjects)
    end
  end
end

return M
