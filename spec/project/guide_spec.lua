local bystander = require("spec.helper.bystander")
local nodes = require("holt.test")
local pages = require("spec.helper.pages")
local tutorials = require("spec.helper.tutorials")

local function shop_under_faults(s)
  local BUY = "require('holt').after(0, function() node:call('buy', 'apple') node:call('recall', 'pear') end)"
  local PACKED = [[
    local parcels, count = {}, 0
    for entry in node:journal("audit"):read { from = "start", filter = "Packed" } do
      count = count + (parcels[entry.payload.parcel] and 0 or 1)
      parcels[entry.payload.parcel] = true
    end
    return count
  ]]
  for round = 1, 30 do
    s:run(1)
    s:eval(s.nodes[round % 3 + 1], BUY)
  end
  s:calm()
  s:ready()
  s:run(90) -- The leases of crashed workers end.
  assert.matches("^%d+ left$", s:eval("n1", "node:call('buy', 'apple')"))
  s:run(5)
  assert.equal(100 - s:eval("n1", "node:map('stock'):get('apple')"), s:eval("n2", PACKED))
end

local function simulate_shop(options, scenario)
  local files = tutorials.template_files("events")
  local schema = nodes.write("shop.proto", files["shop.proto"])
  nodes.write("shop.lua", (files["shop.lua"]:gsub("shop%.proto", function() return schema end)))
  options.topology = nodes.write("topology.lua", files["topology.lua"])
  local report = nodes.sim.run(options, scenario)
  assert(not report.failure, report.failure and report.failure.text)
end

describe("docs/start/guide.md", function()
  it("shows the files of its template", function()
    assert.same(tutorials.template_files("events"), tutorials.shown_files("docs/start/guide.md"))
  end)

  it("packs each apple that it has sold, under all faults", function()
    -- This seed cuts a node off between its start and its subscription.
    simulate_shop({ seed = 4, faults = "all" }, shop_under_faults)
  end)

  it("does not count a subscriber that has failed as confirmed", function()
    simulate_shop({ seeds = 1, errors = "ignore" }, function(s)
      s:ready()
      s:eval("n2", "assert(node:emitter('notices'):subscribe('recall', function() error('the shelf is stuck') end))")
      s:run(1)
      assert.matches("a subscriber has failed", s:eval("n1", "tostring(select(2, node:call('recall', 'pear')))"))
    end)
  end)

  it("tells a buyer that the quorum is lost", function()
    simulate_shop({ seeds = 1, errors = "ignore" }, function(s)
      s:ready()
      s:pause("n2")
      s:pause("n3")
      s:run(20)
      assert.matches("no leader with a majority", s:eval("n1", "tostring(select(2, node:call('buy', 'apple')))"))
    end)
  end)

  it("works as it stands, from the template to a rollback and three machines, and leaves other nodes alone #slow", function()
    local blocks = pages.blocks("docs/start/guide.md")
    assert.equal(1, pages.count_not_run(blocks)) -- a copy to other machines
    local other = bystander.start("n2")
    local reader = pages.reader(nodes.folder())
    tutorials.follow(reader, "docs/start/guide.md", function(block)
      if block.text:find("^holt get .* %-%-local") then -- a reader takes a moment before this step
        reader:type("holt eval 'node:barrier(600)' --node n2")
      elseif block.text:find("^holt call recall") then
        tutorials.await(reader, [[holt eval '#node:emitter("notices").subscriptions:nodes("recall")' --node n1]], "^3")
      elseif block.text:find("^holt keys init") then -- "Press Ctrl-C in the first terminal"
        reader:interrupt()
      end
    end)
    assert.is_nil(reader.output:match("link [^\n]* down[^\n]*")) -- in the last `holt status`
    assert.equal(0, other:callers())
  end)
end)
