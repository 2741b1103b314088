--- The reference lists the fields that `node:status()` really returns.
local annotations = require("scripts.manual.annotations")
local holt = require("holt")
local lists = require("holt.util.lists")

-- The listed fields that need more than the nodes of this spec have: a script, a fault, TLS, a connector or a write of a client.
local NOT_SHOWN = {
  ["holt.NodeStatus"] = { "certificate", "data", "data_deleted", "data_is_new", "duplicate_clients", "held_timeouts", "outboxes", "script",
    "tracing" },
  ["holt.ClusterStatus"] = { "health_reason", "problem", "session" },
}

---@param class string
---@return table[] fields Each has `name` and `type`, as the annotations give them.
local function listed_fields(class)
  local file = lists.find_by(annotations.read_folder("lua/holt/types"), "name", "node")
  return lists.find_by(file.items, "name", class).fields
end

---@param class string
---@param statuses table[]
local function assert_listed(class, statuses)
  local fields = listed_fields(class)
  local returned = lists.set(NOT_SHOWN[class])
  for _, status in ipairs(statuses) do
    for name in pairs(status) do
      returned[name] = true
    end
    for _, field in ipairs(fields) do
      assert(field.is_optional or status[field.name] ~= nil, field.name .. " is absent, and is not listed as optional")
    end
  end
  assert.same(lists.keys(returned), lists.keys(lists.set(lists.pluck(fields, "name"))))
end

describe("the reference of node:status()", function()
  local member, client, plain
  setup(function()
    member = holt.node({ transport = "memory", listen = "status-fields", cluster = { name = "status", members = 1 } })
    client = holt.node({ transport = "memory", connect = { "status-fields" }, cluster = { name = "status", client = true } })
    plain = holt.node({ transport = "memory" })
    assert(member:ready())
    assert(client:ready())
    member:map("rooms"):own(function() end)
    plain:on("news", function() end)
  end)
  teardown(function()
    plain:close()
    client:close()
    member:close()
  end)

  it("lists the fields of a member, a client and a plain node", function()
    assert_listed("holt.NodeStatus", { member:status(), client:status(), plain:status() })
  end)

  it("lists the fields of `cluster` at a member and a client", function()
    assert_listed("holt.ClusterStatus", { member:status().cluster, client:status().cluster })
  end)
end)
