-- The verbs of one release ask a running node of the other.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 } }
  assert(node:ready(600))
  local mail = node:queue("mail", { attempts = 1 })
  for _, id in ipairs { "a", "b" } do
    assert(mail:put(id, { id = id }) and mail:reserve():nack { error = "no" })
  end
  is_ready = mail:put("late", { id = "c", delay = 600 })
]]
local STORY = {
  { "set m k null", "" }, { "get m k", "null" }, { "keys m --prefix k", "k" }, { "push q 1 2", "" }, { "pop q", "1" },
  { "queue peek q", "1  0  2" }, { "queue retry mail a", "1" }, { "queue retry mail", "1" }, { "queue promote mail c", "" },
  { "queue cancel mail a", "" }, { "queue pause mail", "" }, { "queue resume mail", "" }, { "queue purge mail", "2" }, { "destroy m", "" },
}

describe("the verbs on objects", function()
  releases.previous("work with a node of the other release, both ways", function(old, new)
    for i, programs in ipairs { { old, new }, { new, old } } do
      test.executable = programs[1]
      local node = test.start { name = "n" .. i, script = SCRIPT }
      node:wait_for("is_ready")
      test.executable = programs[2]
      for _, step in ipairs(STORY) do
        local words = {}
        for word in (step[1] .. " --control=" .. node.control):gmatch("%S+") do
          words[#words + 1] = word
        end
        local program = test.holt(table.unpack(words))
        assert.same({ step[1], 0, step[2] }, { step[1], program:wait(), program:output("stdout") }, program:output("stderr"))
      end
    end
  end)
end)
