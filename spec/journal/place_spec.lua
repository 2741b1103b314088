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
      for _ = 1, 300 do
        s:eval("n2", "open() write(1)")
        s:stop("n2")
        s:restart("n2")
        s:wait_until("n2 runs", function() return s:eval("n2", "serve ~= nil") end)
      end
      step("n2", "open()")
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
end)
