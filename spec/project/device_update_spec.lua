--- The manual's update of a device's script: what the next boot runs.
local lists = require("holt.util.lists")
local pages = require("spec.helper.pages")
local test = require("holt.test")

local PAGE = "docs/run/fleet.md"

describe("the update of a device's script in " .. PAGE, function()
  local blocks = pages.blocks(PAGE)
  local reader

  local function commands_with(text)
    return lists.filter(blocks, function(block) return block.language == "sh" and block.text:find(text, 1, true) ~= nil end)[1].text
  end

  local function boot()
    reader:interrupt()
    reader:type(commands_with("holt run"))
    reader.programs[1]:wait_output("release ")
    return reader.programs[1]:output():match("release %d")
  end

  before_each(function()
    reader = pages.reader(test.folder())
    reader:follow(blocks)
  end)

  it("boots the old release after a rejected one", function()
    assert.equal("release 1", boot())
  end)

  it("boots the old release after a power cut before the verdict", function()
    reader:type(commands_with("holt reload"):match("^(.-)if holt reload"))
    assert.equal("release 1", boot())
  end)

  it("runs and boots an accepted release with its modules, and can roll it back", function()
    reader:save({ file = "releases/2/shop.lua", text = "require('holt').node {} print(require 'label')" })
    reader:save({ file = "releases/2/label.lua", text = "return 'release 2'" })
    reader:type(commands_with("holt reload"))
    reader.programs[1]:wait_output("release 2")
    assert.equal("release 2", boot())
    reader:type((commands_with("holt reload"):gsub("releases/2", "releases/1")))
    assert.equal("release 1", boot())
  end)
end)
