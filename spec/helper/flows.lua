--- Scenarios of workflows on the virtual clock. Call it inside `it`.
local test = require("holt.test")

local M = {}

-- `did(text)` prints what a step has done; `outcome` waits for the end of a run.
local PRELUDE = [[
holt = require "holt"; node = holt.node { cluster = { members = 3 } }; function did(text) print("did " .. text .. ";") end ]]

---@param name string
---@param code string
---@return string path Its lines have the numbers that they have in `code`.
function M.script(name, code)
  return test.write(name, PRELUDE .. code)
end

---What the steps have done at all nodes, node by node.
function M.done(s)
  local list = {}
  for _, name in ipairs(s.nodes) do
    for text in s:output(name):gmatch("did (.-);") do
      list[#list + 1] = text
    end
  end
  return list
end

---How often the steps have done each thing.
function M.counts(s)
  local counts = {}
  for _, text in ipairs(M.done(s)) do
    counts[text] = (counts[text] or 0) + 1
  end
  return counts
end

---The run with this id of the script's global `flow`, once it has this state.
function M.await(s, at, id, state)
  local run
  for _ = 1, 600 do
    run = s:eval(at, function() return _G.flow:get(id) end)
    if run and run.state == state then
      return run
    end
    s:run(0.1)
  end
  error(("run '%s' is %s, not %s: %s"):format(id, run and run.state, state, run and run.error), 2)
end

---Run `f(s, at)` with three members that have the script; `at` is one of them.
function M.at_member(code, f, given)
  local options = { script = M.script("flow.lua", code), nodes = 3, seeds = 1 }
  for name, value in pairs(given or {}) do
    options[name] = value
  end
  test.sim("workflows", options, function(s)
    s:ready()
    f(s, options.clients and "c1" or "n1")
  end)
end

---The same at a client, which alone works on runs.
function M.at_client(code, f, given)
  local options = { clients = 1 }
  for name, value in pairs(given or {}) do
    options[name] = value
  end
  M.at_member("if node.name:find('^n') then return end " .. code, f, options)
end

return M
