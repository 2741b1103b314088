-- holt journal with its standard streams redirected, closed or full: it never says that all went well when it did not.
local nodes = require("holt.test")
local sh = require("spec.helper.journal_shell")

local quoted, shell, fill = sh.quoted, sh.shell, sh.fill

describe("holt journal, used roughly,", function()
  it("never says that what could not be printed was #slow", function()
    fill(3)
    for _, words in ipairs({ { "export" }, { "tail" }, { "stats" }, { "log" }, { "verify" }, { "--from-scratch" } }) do
      words[#words + 1] = "--data=db"
      local text, code = shell("</dev/null 2>talk >/dev/full; code=$?; cat talk; (exit $code)", table.unpack(words))
      assert.same({ words[1], 1 }, { words[1], code })
      assert.matches("cannot write to standard output: No space left on device", text, 1, true)
    end
    assert.matches('"count":1,', (shell("</dev/null", "--data", "db")), 1, true) -- the cursor has not moved
  end)

  it("ends when its input has ended and nobody reads its output any more #slow", function()
    fill(3000) -- more than a pipe takes
    local text = shell("</dev/null | (sleep 1; head -1)", "--data", "db", "--from-scratch")
    assert.same('{"name":"Hello","payload":{"count":1,"from":"entry number 00001"}}\nexit 0\n', text)
  end)

  it("takes a standard stream that is closed for one that leads nowhere", function()
    fill(1)
    for _, redirection in ipairs({ ">&- </dev/null", "2>&- </dev/null", "<&-", "<&- >&- 2>&-" }) do
      local text, code = shell(redirection, "--data", "db", "--cursor", redirection)
      assert.same({ "exit 0\n", 0 }, { text, code })
    end
    assert.same("2 entries are in order\nexit 0\n", (shell("", "verify", "--data", "db")))
  end)

  it("prints lines and no prompt when its output is no terminal, though its input is one", function()
    fill(1)
    local command = quoted { quoted { nodes.executable } .. " journal --data db --from-scratch | cat" }
    local pipe <close> = assert(io.popen(("cd %s; timeout 60 script -qefc %s /dev/null </dev/null"):format(nodes.folder(), command)))
    local text = pipe:read("a")
    assert.matches('{"name":"Hello","payload":{"count":1,"from":"entry number 00001"}}', text, 1, true)
    assert.is_nil(text:find("> ", 1, true))
  end)

  describe("export and tail", function()
    it("name a message of the schema by its full name too, and refuse one that it has not", function()
      fill(2)
      for _, verb in ipairs({ "export", "tail" }) do
        local text, code = shell("", verb, "--data", "db", "--only", "shop.Hello")
        assert.same(0, code)
        assert.same(2, select(2, text:gsub('"name":"Hello"', "")))
        text, code = shell("", verb, "--data", "db", "--only", "Helo")
        assert.same(5, code)
        assert.matches("Hello", text, 1, true)
      end
    end)

    it("say what --from takes, and where hashes are shown", function()
      fill(1)
      local text, code = shell("", "export", "--data", "db", "--from", "2f6a")
      assert.same(2, code)
      assert.matches("--from takes a whole hash, 64 hexadecimal digits", text, 1, true)
      assert.matches("--meta", text, 1, true)
    end)
  end)
end)
