local file = require("holt.file")
local nodes = require("holt.test")
local pages = require("spec.helper.pages")

describe("README.md", function()
  it("works as it stands", function()
    local blocks = pages.blocks("README.md")
    assert.equal(0, pages.count_not_run(blocks))
    local reader = pages.reader(nodes.folder())
    reader:follow({ table.unpack(blocks, 3) }, function(block)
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

  it("has commands that create, test and run a project", function()
    local reader = pages.reader(nodes.folder())
    reader:follow { table.unpack(pages.blocks("README.md"), 1, 2) }
    assert.matches("0 failures / 0 errors", reader.output, 1, true)
    reader:expect("bob says: hello, ada\n")
  end)

  it("says what holt is for on its first screen, with the commands to build it and to begin a project", function()
    assert.matches("^# holt\n\n[^.]*events[^.]*jobs[^.]*workflows[^.]*maps", assert(file.read("README.md")))
    local build, project, script = table.unpack(pages.blocks("README.md"))
    assert.matches("^scripts/demo .*\nscripts/test ", build.text)
    assert.matches("^holt new .*\nholt test\nholt up ", project.text)
    assert.is_true(project.line <= 20)
    assert.matches(":map .*:queue .*:emitter .*node:serve%(.*node:on%(", script.text)
  end)

  it("has at most 900 words", function()
    local _, words = assert(file.read("README.md")):gsub("%S+", "")
    assert.is_true(words <= 900, words .. " words")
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
