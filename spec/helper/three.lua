--- Three processes of one cluster, n1, n2, n3, for specs that go through its rows one by one.
local cluster = require("spec.helper.cluster")
local nodes = require("holt.test")
local timers = require("spec.helper.timers")
local assert = require("luassert")

local M = {}

local SCRIPT = [[
  local holt = require "holt"
  local others = {}
  for address in (arg[1] or ""):gmatch("[^,]+") do others[#others + 1] = address end
  node = holt.node { connect = others, app_data = { zone = "eu" },
    cluster = { name = "three", members = 3, ]] .. timers.ELECTION .. [[, OPTIONS } }
  told = {}
  -- Writes down what a thing tells, as text.
  function listen(thing, names)
    for _, name in ipairs(names) do
      thing:on(name, function(...)
        local words = { name }
        for i = 1, select("#", ...) do words[#words + 1] = tostring((select(i, ...))) end
        told[#told + 1] = table.concat(words, " ")
      end)
    end
  end
  function clear_told() told = {} end
]]

local function start_client(name, address, more)
  local settings = ("client = true, election_timeout = %s"):format(timers.quick(1))
  local script = SCRIPT:gsub("members = 3.-OPTIONS", settings) .. (more or "")
  local node = nodes.start({ name = name, script = script, args = { address }, listen = false })
  local eval = node.eval
  node:eval("assert(node:ready(20))")
  function node:eval(code, ...) -- a listener of a client hears the writes of others once its member knows of it
    local results = table.pack(eval(self, code, ...))
    if code:find("listen(", 1, true) or code:find(":once(", 1, true) or code:find(":on(", 1, true) then
      eval(self, "assert(node:barrier(20))")
    end
    return table.unpack(results, 1, results.n)
  end
  return node
end

local first_member

---Start them and wait until all are members. Through clients (spec.helper.cluster) they are clients of members m1, m2, m3.
---@param options? string[] More settings of the cluster, by place.
---@param more? string What each runs besides, before it is a member.
function M.start(options, more)
  local list, addresses = {}, {}
  for i = 1, 3 do
    list[i] = nodes.start({
      name = (cluster.is_through_clients and "m" or "n") .. i,
      script = SCRIPT:gsub("OPTIONS", options and options[i] or "") .. (not cluster.is_through_clients and more or ""),
      args = { table.concat(addresses, ",") },
    })
    addresses[i] = list[i]:address()
  end
  for _, node in ipairs(list) do
    node:eval("assert(node:ready(20))")
  end
  first_member = addresses[1]
  for i = 1, cluster.is_through_clients and 3 or 0 do
    list[i] = start_client("n" .. i, addresses[i], more)
  end
  return list[1], list[2], list[3], list
end

---Start three, and run this on each.
---@param text string
function M.start_with(text)
  local _, _, _, list = M.start()
  for _, node in ipairs(list) do
    node:eval(text)
  end
  return list[1], list[2], list[3], list
end

---Another process that joins them.
function M.join(name, of, options, more)
  if cluster.is_through_clients then
    return start_client(name, first_member, more)
  end
  local node = nodes.start({
    name = name,
    script = SCRIPT:gsub("members = 3", ("join = { %q }"):format(of:address())):gsub("OPTIONS", options or "") .. (more or ""),
  })
  node:eval("assert(node:ready(20))")
  return node
end

---What a node wrote down, once it is that.
function M.told(node, expected)
  nodes.wait_until(function()
    return #(node:eval("return told")) >= #expected
  end, nil, function()
    return "told so far: " .. table.concat(node:eval("return told"), "; ")
  end)
  assert.same(expected, node:eval("return told"))
end

---Wait until a node was told of something that matches.
function M.heard(node, pattern)
  nodes.wait_until(function()
    return ("\n" .. table.concat(node:eval("return told"), "\n") .. "\n"):find("\n" .. pattern .. "\n")
  end, nil, function()
    return ("%s was not told '%s', but: %s"):format(node.name, pattern, table.concat(node:eval("return told"), "; "))
  end)
end

---The one that leads.
function M.leader_of(list)
  return nodes.wait_until(function()
    for _, node in ipairs(list) do
      if node:eval("return node:is_leader()") then
        return node
      end
    end
  end)
end

return M
