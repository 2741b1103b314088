-- All verbs have the same flag for the same thing, and the shell has the writes that an operator needs.
-- Tags: sample=2
local args = require("holt.cli.lib.args")
local cli = require("holt.cli")
local json = require("holt.json")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local test = require("holt.test")

-- For each thing: the name of its flag, and the words by which the help of a flag shows that it is about this thing.
local THINGS = {
  { "limit", help = { "^maximum number of .* to print", "at most COUNT", "after COUNT" } },
  { "data", help = { "^data directory" } },
  { "cluster", help = { "cluster's name", "any other cluster" } },
}

local function is_about(flag, thing)
  for _, pattern in ipairs(thing.help) do
    if flag.help:find(pattern) then
      return true
    end
  end
  return false
end

describe("every verb", function()
  it("lists the flags of its help when it gets an unknown one", function()
    local verbs = lists.pluck(cli.entries(), "verb")
    for _, word in ipairs { "init", "issue", "renew", "revoke", "show" } do
      verbs[#verbs + 1] = require("holt.cli.keys").find { "keys", word }
    end
    for _, verb in ipairs(verbs) do
      local flags = lists.matches(args.help(verb):match("\nOptions:.*"), "\n  ....(%-%-%S+)")
      table.sort(flags)
      for _, wrong in ipairs { "--zzzzzz", "--zzzzzz=1", "-Z", "--hlep" } do
        local _, problem = args.parse(verb, { wrong })
        assert.equal(table.concat(flags, ", "), problem:match("here are: ([^;]*)"), verb.name)
      end
    end
  end)

  it("with inner verbs names them when a flag comes first", function()
    local program = test.holt("queue", "--node", "n1", "list")
    assert.equal(2, (program:wait()))
    assert.matches("further options belong to a subcommand: list, put", program:output("stderr"), 1, true)
  end)

  for given, meant in pairs { count = "limit", lines = "limit", db = "data", ["cluster-name"] = "cluster" } do
    it(("names --%s when it gets --%s"):format(meant, given), function()
      local verb = require(meant == "data" and "holt.cli.run" or "holt.cli.watch")
      local _, problem = args.parse(verb, { "stock", "--" .. given, "1" })
      assert.matches(("unknown option --%s, did you mean --%s?"):format(given, meant), problem, 1, true)
    end)
  end

  for _, thing in ipairs(THINGS) do
    it(("takes --%s, if it has a flag for that"):format(thing[1]), function()
      local count = 0
      for _, entry in ipairs(cli.entries()) do
        local verb = tables.merged(entry.verb, { arguments = { min = 0, max = 0 } })
        for _, flag in ipairs(args.shown_flags(verb)) do
          if is_about(flag, thing) then
            local values = assert(args.parse(verb, { "--" .. thing[1], "7" }))
            assert.equal("7", tostring(values[args.key(flag)]), entry.words)
            count = count + 1
          end
        end
      end
      assert.is_true(count > 3)
    end)
  end
end)

describe("the shell", function()
  local node
  before_each(function()
    node = test.start { name = "n1", script = [[node = require("holt").node { cluster = { members = 1 } }]] }
    node:eval("assert(node:ready { timeout = 600 })")
  end)

  for _, way in ipairs { "control", "connect" } do
    local function holt(...)
      local words = { ... }
      words[#words + 1] = ("--%s=%s"):format(way, way == "control" and node.control or node:address())
      local program = test.holt(table.unpack(words))
      return { (program:wait()), (program:output("stdout")) }
    end

    it("removes a key and sets a counter with --" .. way, function()
      node:eval([[assert(node:map("m"):set_all { a = 1, b = 2, [7] = false })]])
      assert.same({ 0, "" }, holt("remove", "m", "a"))
      assert.same({ 1, "" }, holt("remove", "m", "7"))
      assert.same({ 0, "false" }, holt("remove", "m", "7", "--json-key", "--json"))
      assert.same({ 0, "b" }, holt("keys", "m"))
      assert.same({ 0, "" }, holt("set", "hits", "-5"))
      assert.same({ 2, "" }, holt("set", "hits", "1.5"))
      assert.same({ 1, "" }, holt("set", "m", "3"))
      assert.equal(-5, node:eval("node:counter('hits'):get()"))
    end)

    it("puts a job with options, once for an id, with --" .. way, function()
      assert.same({ 0, "j" }, holt("queue", "put", "q", "[]", "--id=j", "--key=k", "--tenant=t", "--priority", "-3", "--delay=600"))
      assert.same({ id = "j", is_duplicate = true }, json.decode(holt("queue", "put", "q", "2", "--id=j", "--json")[2]))
      local text = holt("queue", "get", "q", "j", "--json")[2]
      local job = json.decode(text)
      assert.same({ "delayed", "k", "t", -3 }, { job.state, job.key, job.tenant, job.priority })
      assert.matches('"body":[]', text, 1, true)
      for _, wrong in ipairs { "--priority=101", "--priority=high", "--id=", "--at=1800000000000" } do
        assert.same({ 2, "" }, holt("queue", "put", "q", "1", wrong))
      end
    end)
  end

  it("takes the folder of restore and recover as --data", function()
    local backup, folder = test.folder() .. "/backup", test.folder() .. "/restored"
    assert.equal(0, test.holt("backup", backup, "--control", node.control):wait())
    assert.equal(2, test.holt("restore", backup, folder, "--data", folder):wait())
    local restore = test.holt("restore", backup, "--data", folder, "--cluster", "other")
    assert.equal(0, restore:wait())
    assert.matches("operators made after the backup.*audit log", restore:output())
    test.holt("recover", "--data", folder):wait_output("cluster 'other'")
  end)
end)
