local bystander = require("spec.helper.bystander")
local nodes = require("holt.test")
local pages = require("spec.helper.pages")

describe("docs/start/guide.md", function()
  it("works as it stands, from an empty folder to a shop with a spec, and leaves other nodes alone", function()
    local blocks = pages.blocks("docs/start/guide.md")
    assert.equal(1, pages.count_not_run(blocks)) -- a copy to other machines
    local other = bystander.start("n2")
    local reader = pages.reader(nodes.folder())
    reader:follow(blocks, function(block)
      if block.text:find("^holt get .* %-%-local") then -- a reader takes a moment before this step
        assert.equal(0, (reader:try("holt eval 'node:barrier(600)' --node n2")))
      elseif block.text:find("^holt keys init") then -- "Press Ctrl-C in the first terminal"
        reader:interrupt()
      end
    end)
    assert.equal(0, other:callers())
  end)
end)
