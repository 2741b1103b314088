local bystander = require("spec.helper.bystander")
local nodes = require("holt.test")
local pages = require("spec.helper.pages")
local tutorials = require("spec.helper.tutorials")

describe("docs/start/guide.md", function()
  it("shows the files of its template", function()
    assert.same(tutorials.template_files("events"), tutorials.shown_files("docs/start/guide.md"))
  end)

  it("works as it stands, from the template to a rollback and three machines, and leaves other nodes alone #slow", function()
    local blocks = pages.blocks("docs/start/guide.md")
    assert.equal(1, pages.count_not_run(blocks)) -- a copy to other machines
    local other = bystander.start("n2")
    local reader = pages.reader(nodes.folder())
    tutorials.follow(reader, "docs/start/guide.md", function(block)
      if block.text:find("^holt get .* %-%-local") then -- a reader takes a moment before this step
        assert.equal(0, (reader:try("holt eval 'node:barrier(600)' --node n2")))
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
