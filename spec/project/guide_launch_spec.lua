--- The shop of the guide means the same under `holt up`, under `holt run --topology` and in its specs.
local nodes = require("holt.test")
local pages = require("spec.helper.pages")

local NAMES = { "n1", "n2", "n3" }
local ORDERS = 9

-- A parcel of this shop takes until the file "go" exists, and leaves a line in the file "begun". The shop's specs pack as the guide does.
local SLOW_PACKING = [[
parcels:work(function(parcel, job)
  if not os.getenv "IN_SPECS" then
    local begun = assert(io.open("begun", "a"))
    begun:write(job.number, "\n"):close()
    while not io.open("go") do holt.sleep(0.02) end
  end
]]

local AUDIT = [[
local parcels = {}
for entry in node:journal("audit"):read { from = "start", filter = "Packed" } do parcels[#parcels + 1] = entry.payload.parcel end
table.sort(parcels)
return table.concat(parcels, " ")
]]

describe("the shop of docs/start/guide.md", function()
  local reader

  local function shell(line)
    local code, output = reader:try(line)
    assert(code == 0, output)
    return (output:gsub("%s+$", ""))
  end

  local function count_begun()
    return tonumber(shell("touch begun; wc -l < begun"))
  end

  local function save_shop()
    for _, block in ipairs(pages.blocks("docs/start/guide.md")) do
      if block.file then
        block.text = block.text:gsub("parcels:work%(function%(parcel, job%)\n", SLOW_PACKING)
        reader:save(block)
      end
    end
  end

  local function run_specs()
    assert.matches("1 success / 0 failures / 0 errors", shell("IN_SPECS=1 holt test -- -o plainTerminal"))
  end

  before_each(function()
    reader = pages.reader(nodes.folder())
    reader.env.HOLT_DRAIN_TIMEOUT = "60"
    save_shop()
  end)

  it("passes its specs while none of its nodes runs", run_specs)

  it("is stopped in the middle of its jobs, and goes on node by node with the same data and no job repeated #slow", function()
    reader:launch("holt up topology.lua")
    nodes.wait_until(function() return reader:try("holt get stock apple --node n1") == 0 end)
    for i = 1, ORDERS do
      assert.equal(("%d left"):format(100 - i), shell("holt call buy apple --node n1"))
    end
    nodes.wait_until(function() return count_begun() == #NAMES end)
    run_specs()

    local up = table.remove(reader.programs)
    up.process:kill("INT")
    for _, name in ipairs(NAMES) do
      local question = [[holt eval 'require("holt.script.drain").is_draining(node)' --node ]] .. name
      nodes.wait_until(function() return shell(question) == "true" end)
    end
    nodes.write("go", "")
    assert.equal(0, (up:wait()))
    assert.equal(#NAMES, select(2, up:output():gsub("packed: apple", "")))

    for _, name in ipairs(NAMES) do
      reader:launch("holt run shop.lua --topology topology.lua --name " .. name)
    end
    run_specs()
    nodes.write("audit.lua", AUDIT)
    local function audit()
      return shell([[holt eval "$(cat audit.lua)" --node n2]])
    end
    nodes.wait_until(function() return select(2, audit():gsub("%d+", "")) >= ORDERS end)
    assert.equal(ORDERS, count_begun())
    assert.equal(shell("sort -nu begun | xargs"), audit():match("[%d ]+"))
    assert.equal(tostring(100 - ORDERS), shell("holt get stock apple --node n3"))
    local counts = [[holt eval 'local c = node:queue("parcels"):counts() return c.ready + c.leased + c.delayed' --node n1]]
    nodes.wait_until(function() return shell(counts) == "0" end)
    reader:interrupt()
  end)
end)
