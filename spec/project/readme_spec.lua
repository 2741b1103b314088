local nodes = require("holt.test")
local pages = require("spec.helper.pages")

describe("README.md", function()
  it("works as it stands", function()
    local blocks = pages.blocks("README.md")
    assert.equal(0, pages.count_not_run(blocks))
    pages.reader(nodes.folder()):follow(blocks)
  end)

  it("has the two commands and a script on its first screen", function()
    local commands, script = table.unpack(pages.blocks("README.md"))
    assert.matches("^scripts/demo .*\nscripts/test ", commands.text)
    assert.matches(":map .*:queue .*node:on%(", script.text)
    assert.is_true(script.line + select(2, script.text:gsub("\n", "")) <= 35)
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
