local nodes = require("holt.test")

describe("a member of a cluster", function()
  for _, kind in ipairs { "in memory", "with a folder" } do
    local tag = kind == "in memory" and "" or " #slow"
    it(kind .. " holds no more of its log than a bound, however large the entries are" .. tag, function()
      local node = nodes.start {
        name = "n1",
        script = [[
          node = require("holt").node { cluster = { members = 1 } }
          map = node:map("m")
          function write(count)
            local value = ("x"):rep(1 << 20)
            for i = 1, count do assert(map:set("large", value, { timeout = 20 })) end
            return true
          end]],
        flags = kind == "in memory" and {} or { "--data=" .. nodes.folder() .. "/data" },
      }
      assert.is_true(node:eval("return node:ready(20) and write(200)", 60))
      nodes.wait_until(function() -- a snapshot may be under way
        return node:eval("return node:status().cluster.log_bytes") < 17 << 20
      end)
      local pipe <close> = assert(io.open(("/proc/%d/status"):format(node.process:pid())))
      assert.is_true(tonumber(pipe:read("a"):match("VmRSS:%s+(%d+)")) < 260 << 10)
    end)
  end
end)
