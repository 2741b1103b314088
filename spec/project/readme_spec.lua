local nodes = require("holt.test")
local pages = require("spec.helper.pages")

describe("README.md", function()
  it("works as it stands", function()
    local blocks = pages.blocks("README.md")
    assert.equal(0, pages.count_not_run(blocks))
    local reader = pages.reader(nodes.folder())
    reader:follow(blocks, function(block)
      local launch, call = block.text:match("^(holt up .-\n)(.+)")
      if launch then -- All nodes have subscribed before a reader has opened the second terminal.
        reader:type(launch)
        nodes.wait_until("three nodes have subscribed", function()
          return reader:try([[holt eval 'assert(#node:emitter("news").subscriptions:nodes("sold") == 3)' --node n1]]) == 0
        end)
        block.text = call
      end
    end)
    assert.matches("1 success / 0 failures / 0 errors", reader.output, 1, true)
  end)

  it("begins with the two commands, the demo's output and a script that uses the core", function()
    local commands, _, script = table.unpack(pages.blocks("README.md"))
    assert.matches("^scripts/demo .*\nscripts/test ", commands.text)
    assert.matches(":map .*:queue .*:emitter .*node:serve%(.*node:on%(", script.text)
    assert.is_true(script.line <= 30)
  end)

  it("has the diagram of the architecture", function()
    local blocks = pages.blocks("README.md")
    assert.equal(pages.blocks("docs/ARCHITECTURE.md")[1].text, blocks[#blocks].text)
  end)

  it("has a topology file and a spec beside the script", function()
    local files = {}
    for _, block in ipairs(pages.blocks("README.md")) do
      files[#files + 1] = block.file
    end
    assert.same({ "shop.lua", "topology.lua", "spec/shop_spec.lua" }, files)
  end)

  it("leads to each part of the manual", function()
    local listed, count = {}, 0
    for _, link in ipairs(pages.links("README.md")) do
      listed[link] = true
    end
    for line in io.lines("docs/README.md") do
      local part = line:match("^## (%a+)$")
      count = count + (part and 1 or 0)
      assert.is_true(not part or listed["docs/README.md#" .. part:lower()], part)
    end
    assert.is_true(count >= 5)
  end)
end)
