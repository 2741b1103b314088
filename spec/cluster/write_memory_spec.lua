local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local MIB = 1 << 20
local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { %s }, request_timeout = 60, handler_warning = 0 }
  large = ("x"):rep(1 << 20)

  -- Call f in so many tasks at once, and count the outcomes.
  function at_once(count, f)
    local tasks, outcomes = {}, {}
    for i = 1, count do
      tasks[i] = function()
        local ok, err = f(i)
        local outcome = ok == nil and err.code or "done"
        outcomes[outcome] = (outcomes[outcome] or 0) + 1
      end
    end
    assert(holt.all(tasks))
    return outcomes
  end]]

-- Writes may take an eighth of the memory beyond 96 MiB: 20 MiB here.
local function start(name, cluster, seed, flags)
  local prefix = { "prlimit", "--data=" .. 256 * MIB, "--stack=" .. 4 * MIB } -- The stacks of threads count as data.
  local options = { name = name, script = SCRIPT:format(cluster), connect = { seed }, prefix = prefix, flags = flags }
  if cluster == "client = true" then
    options.listen = false
  end
  return test.start(options)
end

local function three(has_folders)
  local list = {}
  for i = 1, 3 do
    local flags = has_folders and { "--data=" .. test.folder() .. "/data" .. i } or nil
    list[i] = start("n" .. i, "members = 3, can_lead = " .. tostring(i < 3), list[1], flags)
  end
  for _, node in ipairs(list) do
    node:eval("assert(node:ready(30))", 40)
  end
  return table.unpack(list)
end

describe("a node with 256 MiB", function()
  if (os.getenv("HOLT_BUILD") or "release") ~= "release" then
    return pending("a sanitizer needs more address space than the limit")
  end

  for _, kind in ipairs({ "member", "client" }) do
    it("refuses the large writes that do not fit, and does none of them: " .. kind, function()
      local member = start("n1", "members = 1")
      local node = kind == "client" and start("c1", "client = true", member) or member
      node:eval("assert(node:ready(30)) queue = node:queue('q') assert(queue:put(0) and queue:clear())", 40)
      if kind == "client" then -- Otherwise answers would make room at a slow client, until the cluster is at its quota.
        member:pause()
      end
      node:eval([[
        tried = 0
        holt.go(function()
          outcomes = at_once(400, function(i)
            tried = tried + 1
            return queue:put(large, { id = "job" .. i })
          end)
        end)]])
      node:wait_for("tried == 400", 90)
      if kind == "client" then
        member:resume()
      end
      local outcomes = node:wait_for("outcomes", 90)
      local size, is_taken_later = node:eval("return queue:size(), (queue:put(large))", 90)
      assert.same({ done = size, busy = 400 - size }, outcomes)
      assert.is_true(size >= 20)
      assert.is_true(is_taken_later)
    end)
  end

  it("takes small writes and the end of a job meanwhile, and lets a loop of retries end #slow", function()
    local outcomes = start("n1", "members = 1"):eval([[
      assert(node:ready(30))
      local map, queue = node:map("m"), node:queue("q", { keep = 60 })
      local job = assert(queue:put(0) and queue:reserve())
      local writes = {
        function() assert(map:set("small", 1)) end,
        function() assert(job:ack({ result = large:sub(1, 30000) })) end,
        function() repeat until map:set("k", large) end,
      }
      return at_once(400, function()
        if map:set("k", large) or #writes == 0 then return true end
        table.remove(writes)()
        return nil, { code = "done_without_room" }
      end)]], 90)
    assert.equal(3, outcomes.done_without_room)
  end)

  it("survives many small writes with large answers #slow", function()
    assert.same({ done = 400 }, start("n1", "members = 1"):eval([[
      assert(node:ready(30))
      local map = node:map("m")
      assert(map:set("k", large:sub(1, 900000)))
      return at_once(400, function() return map:insert("k", 1) end)]], 90))
  end)

  it("passes large jobs through snapshots with all members up #slow", function()
    local n1, n2, n3 = three(true)
    n3:eval("rounds = " .. seeds.sample_of(6, 2)) -- Each round writes more than the 20 MiB that cause a snapshot.
    assert.same({ done = 32 }, n3:eval([[
      local queue, scan = node:queue("q"), large:sub(1, 900000)
      return at_once(32, function()
        for _ = 1, rounds do
          while not queue:put(scan) do holt.sleep(0.1) end
          assert(assert(queue:reserve({ visibility = 300, wait = 60 })):ack())
        end
        return true
      end)]], 240))
    for _, node in ipairs({ n1, n2 }) do
      assert.equal(0, node:eval("return node:barrier(30) and node:queue('q'):size()", 40))
    end
  end)

  it("keeps a bounded log while its script computes, and catches up afterwards #slow", function()
    local n1, _, n3 = three(false)
    local marker = test.folder() .. "/done"
    n3:eval(("holt.after(0.1, function() io.stderr:write('computing\\n') repeat until io.open(%q) end)"):format(marker))
    test.wait_until(function() return n3:output():find("computing") end)
    n1:eval("for i = 1, 260 do assert(node:map('m'):set('k', { i, large })) end", 240)
    assert(io.open(marker, "w")):close()
    assert.equal(260, n3:eval("return node:barrier(60) and node:map('m'):get('k')[1]", 90))
  end)
end)
