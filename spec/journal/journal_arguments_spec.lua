-- holt journal with wrong arguments: it says what is wrong, and leaves nothing behind.
local sh = require("spec.helper.journal_shell")

local schema, exists, shell = sh.schema, sh.exists, sh.shell

describe("holt journal, used roughly,", function()
  it("leaves nothing behind where there was no journal and no schema to make one with", function()
    for _, words in ipairs({ { "--data", "typo" }, { "import", "-", "--data", "typo" } }) do
      local text, code = shell("</dev/null", table.unpack(words))
      assert.same(2, code)
      assert.matches("typo holds no journal yet", text, 1, true)
      assert.matches("Missing schema", text, 1, true)
      assert.is_false(exists("typo"))
    end
  end)

  it("begins no second journal in a folder for a mistyped name without a schema", function()
    assert.same(0, (select(2, shell("</dev/null", "import", "-", "--data", "kept", "--codec", "json"))))
    for _ = 1, 2 do
      local text, code = shell("</dev/null", "import", "-", "--data", "kept", "--name", "typo")
      assert.same(2, code)
      assert.matches("holds no journal 'typo'; there are: journal; Missing schema", text, 1, true)
    end
  end)

  it("refuses a folder without a name, which would be one at the root of the disk", function()
    for _, words in ipairs({ { schema(), "--data", "" }, { "stats", "--data=" }, { "import", "-", "--data", "" } }) do
      local text, code = shell("</dev/null", table.unpack(words))
      assert.same({ words[1], 2 }, { words[1], code })
      assert.matches("--data", text, 1, true)
    end
  end)

  it("offers memory in place of a folder only where it is taken", function()
    for _, verb in ipairs({ "tail", "export", "import", "verify", "log", "stats", "check", "compact" }) do
      local text = shell("", verb, "--help")
      assert.same({ verb, verb == "tail" }, { verb, text:find("--data FOLDER[^\n]*%(in memory%)") ~= nil })
    end
  end)

  it("says what there is when a word is neither a file nor a verb", function()
    local text, code = shell("</dev/null", "get", "--data", "db")
    assert.same(2, code)
    assert.matches("^holt: there is no file and no command 'get'; the commands are: tail, export, import, ", text)
  end)

  it("refuses an --advertise that is no address", function()
    local text, code = shell("</dev/null", schema(), "--data", "db", "--advertise", "shop.example")
    assert.same(1, code)
    assert.matches("'shop.example' is not an address: write host:port", text, 1, true)
  end)

  it("says once that it cannot connect", function()
    local text, code = shell("</dev/null", schema(), "--data", "db", "--connect", "127.0.0.1:1")
    assert.same(1, code)
    assert.matches("holt: cannot connect to 127.0.0.1:1: connection refused; start the other side first", text, 1, true)
  end)
end)
