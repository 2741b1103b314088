local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
holt = require("holt")
node = holt.node { cluster = { members = 3 } }
totals, calls = node:map("totals"), 0
function open(keep) log = assert(node:journal("j", { codec = "json", keep = keep })) end
function write(count) for _ = 1, count do assert(log:emit("E", 1)) end end
function serve(group)
  log:on("E", function(_, entry)
    calls = calls + 1
    assert(node:txn(function(t)
      t:set(totals, group, (t:get(totals, group) or 0) + 1)
      t:ack(entry)
    end))
  end, { group = group })
end
]]

-- Counts the authors that the journal is asked about.
local COUNT_LOOKS = [[
local core = require("holt.core")
looks = 0
for _, name in ipairs({ "journal_authors", "journal_tips", "journal_tip", "journal_find_number" }) do
  local ask = core[name]
  core[name] = function(...)
    local answer, more = ask(...)
    looks = looks + 1 + (type(answer) == "table" and #answer or 0)
    return answer, more
  end
end
]]

-- Each start of a client is a new author, as each start of a member is, and costs less. The clients write to `node`.
local function write_through_clients(s, node, starts)
  s:go(node, [[for _ = 1, ... do
    local shop = holt.node { name = "shop", connect = node:status().listen[1], cluster = { client = true } }
    assert(shop:journal("j", { codec = "json", fetch = false }):emit("E", 1, { holders = 1 }))
    shop:close()
  end
  has_ended = true]], starts)
  s:wait_until("all starts have written", function() return s:eval(node, "has_ended") end, 600)
  s:eval(node, "has_ended = false")
end

local function simulate(scenario)
  test.sim("place", { script = test.write("node.lua", SCRIPT), seeds = 1 }, function(s)
    s:ready()
    scenario(s, function(node, code)
      s:eval(node, code)
      s:run(10)
    end)
  end)
end

describe("the place of a group", function()
  it("remembers 300 starts of a writer whose dropped entries come again at a new member #slow", function()
    simulate(function(s, step)
      step("n1", "open({ time = 300 }) serve('g')")
      local restarts = seeds.sample_of(300, 10)
      for _ = 1, restarts do
        s:eval("n2", "open() write(1)")
        s:stop("n2")
        s:restart("n2")
        s:wait_until("n2 runs", function() return s:eval("n2", "serve ~= nil") end)
      end
      step("n2", "open()")
      write_through_clients(s, "n2", 300 - restarts)
      s:run(700)
      step("n2", "write(1)")
      assert.equal(301, s:eval("n1", "totals:get('g')"))
      step("n1", "log:close()")
      step("n3", "open() serve('g')")
      step("n2", "write(1)")
      assert.same({ 302, 1 }, s:eval("n3", "{ totals:get('g'), calls }"))
      assert.is_true(s:eval("n3", "for _ in node:map('holt.places'):pairs({ prefix = 'j/g/E%@' }) do return true end"))
      step("n3", "log:off('E')")
      assert.equal(0, s:eval("n3", "log:drop_place('E', { group = 'g' }) and node:map('holt.places'):size()"))
    end)
  end)

  it("costs no more after 300 starts of a writer than after 10, also at another member and after a new handler #slow", function()
    simulate(function(s, step)
      local function looks_of(node, code)
        s:eval(node, "looks = 0")
        step(node, code)
        return s:eval(node, "looks")
      end
      local function costs_after(starts)
        write_through_clients(s, "n3", starts)
        s:run(10)
        step("n1", "log:off('E')")
        step("n2", "serve('g')")
        local turn = looks_of("n2", "write(1)")
        step("n2", "log:off('E')")
        return turn, looks_of("n1", "serve('g') write(1)")
      end
      step("n1", COUNT_LOOKS .. "open() serve('g')")
      step("n2", COUNT_LOOKS .. "open()")
      step("n3", "open()")
      local turn, change = costs_after(10)
      local late_turn, late_change = costs_after(290)
      assert.same({ 304, true }, s:eval("n1", "{ totals:get('g'), log:stats().authors > 300 }"))
      assert.is_true(late_turn <= 2 * turn, late_turn .. " looks for a turn, and at first " .. turn)
      assert.is_true(late_change <= 2 * change, late_change .. " looks for a change of the member, and at first " .. change)
    end)
  end)

  it("is read anew when it has gone back in a cluster that keeps its id", function()
    simulate(function(s, step)
      step("n1", "open() serve('g') write(2)")
      step("n1", [[local places = node:map("holt.places")
        for key in places:pairs() do
          if key ~= "j/g/E#" then assert(places:remove(key)) end
        end
        assert(totals:remove("g"))
        write(1)]])
      assert.equal(3, s:eval("n1", "totals:get('g')"))
    end)
  end)

  it("goes back at an idle client when the cluster is restored from a copy of its data directory #slow", function()
    local script = test.write("node.lua", (SCRIPT:gsub("members = 3", "members = 1")))
    test.sim("place", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "open()")
      s:eval("c1", "open() serve('g') write(1)")
      s:run(10)
      local copy = s:copy_disk("n1")
      s:eval("c1", "write(2)")
      s:run(10)
      assert.equal(3, s:eval("n1", "totals:get('g')"))
      s:restore_disk("n1", copy)
      s:restart("n1")
      s:run(1)
      s:eval("n1", "open()")
      s:run(30)
      assert.equal(3, s:eval("n1", "totals:get('g')"))
    end)
  end)

  it("is read anew by the member that has begun it, when another member has begun it again #slow", function()
    simulate(function(s, step)
      s:eval("n2", "open() write(2)")
      s:eval("n1", "open() serve('g')")
      s:wait_until("the group has the entries of n2", function() return s:eval("n1", "calls") == 2 end)
      s:run(1.5)
      step("n1", "write(1)")
      step("n2", [[local places = node:map("holt.places")
        for _, head in ipairs(log:heads()) do
          if head.self then assert(places:remove_all { "j/g/E#" .. head.author, "j/g/E%#" .. head.author, "j/g/E#" }) end
        end
        assert(places:set("j/g/E#", true))
        assert(totals:set("g", 1))]])
      step("n1", "write(1)")
      assert.equal(4, s:eval("n1", "totals:get('g')"))
    end)
  end)

  it("is dropped when it is out of use, and leaves other groups alone", function()
    simulate(function(s, step)
      step("n1", "open() serve('g') serve('g2') write(3)")
      assert.equal("locked", s:eval("n1", "select(2, log:drop_place('E', { group = 'g' })).code"))
      step("n1", "log:off('E')")
      assert.is_true(s:eval("n1", "log:drop_place('E', { group = 'g', timeout = 5 })"))
      assert.is_false(s:eval("n1", "log:drop_place('E', { group = 'g' })"))
      step("n1", "serve('g') serve('g2')")
      assert.same({ g = 6, g2 = 3 }, s:eval("n1", "totals:get_all({ 'g', 'g2' })"))
    end)
  end)

  it("names the node and the number of the entries that it has missed", function()
    simulate(function(s, step)
      step("n1", "open({ time = 30 }) serve('g') write(1)")
      step("n1", "log:off('E') write(40)")
      s:run(200)
      step("n1", "serve('g')")
      assert.matches("group 'g'[^\n]*node 'n1': up to 40 entries", s:output("n1"))
      step("n2", "open()")
      assert.matches("linked holder[^\n]*node 'n1': up to 4%d entries", s:output("n2"))
    end)
  end)

  it("says whether to act if a new replica lacks entries of an unknown node", function()
    simulate(function(s, step)
      step("n1", "open({ time = 30 }) write(40)")
      step("n3", "open({ time = 30 })")
      s:stop("n1")
      s:run(200)
      step("n3", "write(1)")
      step("n2", "open()")
      assert.matches("needs no action unless[^\n]*from nodes whose names were dropped with their entries: up to 4%d", s:output("n2"))
    end)
  end)
end)
