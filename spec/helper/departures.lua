--- The nodes of the specs about absent and silent nodes, and who is linked to whom.
local lists = require("holt.util.lists")
local test = require("holt.test")

local M = {}

M.SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = arg[1] and { members = tonumber(arg[1]) } }
  handled = 0
  function work()
    assert(node:serve("name", function() return node.name end))
    node:on("order", function() handled = handled + 1 end, { group = "shop" })
  end
  -- Make so many calls and events, ten a second. Returns the number of calls by their responders or errors.
  function send(count)
    local by, tasks = {}, {}
    for i = 1, count do
      assert(node:emit("order"))
      tasks[i] = holt.go(function()
        local name, err = node:call("name", nil, { timeout = 1 })
        by[name or err.code] = (by[name or err.code] or 0) + 1
      end)
      holt.sleep(0.1)
    end
    for _, task in ipairs(tasks) do task:join() end
    return by
  end
  function subscribe(options)
    assert(node:emitter("news", {}):subscribe("sold", function(seconds)
      if seconds then holt.sleep(seconds) end
      handled = handled + 1
    end, options))
  end
  function publish(...)
    local began = holt.now()
    local names, silent, why = assert((news or node:emitter("news", {})):publish("sold", ...))
    local err = why and why[ silent[1] ] or {}
    return { handled = names, silent = silent, code = err.code, may_have_run = err.may_have_run }, holt.now() - began
  end
]]

---Define a simulated spec. `shape` has `members` and `clients`, which maps each client to the members that it dials; or else `nodes`.
function M.sim(name, shape, scenario)
  require("busted").it(name, function()
    local nodes = shape.nodes or {}
    local members = {}
    for i = 1, shape.members or 0 do
      nodes[i] = { name = "n" .. i, connect = { table.unpack(members) }, args = { tostring(shape.members) } }
      members[i] = "n" .. i
    end
    for _, client in ipairs(lists.keys(shape.clients or {})) do
      local connect = lists.matches(shape.clients[client], "%w+")
      table.insert(nodes, { name = client, connect = connect, options = { cluster = { client = true } } })
    end
    local options = { script = test.write("node.lua", M.SCRIPT), nodes = nodes, seeds = 1, data = shape.data, options = shape.options,
      errors = shape.errors }
    local report = test.sim.run(options, function(s)
      s:ready()
      s:run(2)
      scenario(s)
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)
end

---Run code in each of these nodes, and let the others learn of it.
function M.at(s, names, code)
  for _, name in ipairs(names) do
    s:eval(name, code)
  end
  s:run(1)
end

return M
