-- The epoch of a restored or recovered cluster, and the files that backup and export write.
local carry = require("spec.helper.carry")
local files = require("holt.file")
local nodes = require("holt.test")

local holt, must, on, start = carry.holt, carry.must, carry.on, carry.start

-- Write, and take a lock and a job: the lowest and the highest revision or fence that this gave.
local function work(node)
  local range = node:eval([[
    local map, queue = node:map("m"), node:queue("q")
    assert(map:set("a", 0))
    local low = map:watch().revision
    for i = 1, 50 do assert(map:set("a", i)) end
    assert(queue:put("job"))
    local lock, job = assert(node:lock("door")), assert(queue:reserve())
    assert(map:set("b", 1, { fence = lock.fence }) and job:ack() and lock:close())
    return { math.min(low, lock.fence, job.fence), math.max(map:watch().revision, lock.fence, job.fence) }]])
  return range[1], range[2]
end

describe("a restored cluster", function()
  local function path(name)
    return nodes.folder() .. "/" .. name
  end

  it("gives revisions and fences above all earlier ones: twice from one backup, from a backup of that, and after a recovery", function()
    local node = start("a")
    work(node)
    must(on(node, "backup", path("first")))
    local _, highest = work(node)
    local function go_on(name, folder)
      node = start(name, path(folder))
      local low, high = work(node)
      assert.is_true(low > highest, ("%s: %d after %d"):format(name, low, highest))
      assert.is_true(high < 2 ^ 53)
      must(on(node, "backup", path(name .. ".backup")))
      _, highest = work(node)
      node:stop()
    end
    node:stop()
    for _, step in ipairs({ { "first", "b" }, { "first", "c" }, { "b.backup", "d" } }) do
      assert.not_matches("warning", (select(2, must(holt("restore", path(step[1]), path(step[2]))))))
      go_on(step[2], step[2])
    end
    must(holt("recover", path("b"), "--yes")) -- a survivor that is far behind
    go_on("b", "b")
  end)

  it("begins above the revision that --above names, and a backup of it keeps that lead #slow", function()
    local above, a = 8000000000000000, start("a")
    must(on(a, "backup", path("first")))
    assert.equal(1, (holt("restore", path("first"), path("b"), "--above", "9100000000000000")))
    must(holt("restore", path("first"), path("b"), "--above", tostring(above)))
    local b = start("b", path("b"))
    must(on(b, "backup", path("second")))
    local low, high = work(b)
    assert.is_true(low > above)
    must(holt("restore", path("second"), path("c")))
    assert.is_true(work(start("c", path("c"))) > high)
  end)

  it("resets a watch from the old cluster; so does a cluster that has not reached its revision", function()
    local a = start("a")
    a:eval("assert(node:map('m'):set('kept', 1))")
    must(on(a, "backup", path("first")))
    local _, seen = work(a)
    must(holt("restore", path("first"), path("b")))
    local b = start("b", path("b"))
    local WATCH = [[
      local told = {}
      for change in node:map("m"):watch { since = %d, resync = true, timeout = 0 } do
        told[#told + 1] = change.type .. " " .. tostring(change.key)
      end
      return told]]
    assert.same({ "reset nil", "insert kept" }, b:eval(WATCH:format(seen)))
    assert.equal("compacted", b:eval(("return select(2, pcall(node:map('m'):watch { since = %d })).code"):format(seen)))
    assert.same({ "reset nil", "insert a", "insert b", "insert kept" }, a:eval(WATCH:format(work(b))))
  end)
end)

for _, verb in ipairs({ { "backup", mark = "holtcopy" }, { "export", "--output", mark = '{"object"' } }) do
  describe("the file of holt " .. verb[1], function()
    it("is written behind a link, into a pipe, and beside other files; a folder is refused #slow", function()
      local node, folder = start("a"), nodes.folder() .. "/out"
      node:eval("assert(node:map('m'):set('a', 1))")
      local function write(target)
        return on(node, verb[1], verb[2] or target, verb[2] and target)
      end
      local function shell(command)
        return os.execute(("cd '%s' && %s"):format(folder, command))
      end
      assert(files.mkdir(folder .. "/disk"))
      assert(shell("echo old > disk/there && echo mine > disk/there.part && ln -s disk/there a && ln -s a b && ln -s disk/new c"
        .. " && ln -s unmounted/x d"))
      for link, target in pairs({ b = "there", c = "new" }) do
        must(write(folder .. "/" .. link))
        assert.equal(verb.mark, files.read(folder .. "/disk/" .. target):sub(1, #verb.mark))
      end
      assert.matches("cannot follow the link", (select(3, write(folder .. "/d"))))
      assert.matches("is a folder", (select(3, write(folder .. "/disk"))))
      assert(shell("mkfifo e && (timeout 20 cat e > piped &)"))
      must(write(folder .. "/e"))
      nodes.wait_until(function()
        return (files.read(folder .. "/piped") or ""):sub(1, #verb.mark) == verb.mark
      end)
      assert(shell("test -L a && test -L b && test -L c && test -L d && test -p e"))
      assert.same({ "new", "there", "there.part" }, { table.unpack((files.list(folder .. "/disk"))) })
      assert.equal("mine\n", files.read(folder .. "/disk/there.part"))
      must(write(folder .. "/" .. ("n"):rep(200)))
    end)
  end)
end
