local files = require("spec.helper.files")
local nodes = require("holt.test")
local text = require("holt.util.text")

describe("text from an editor or a shell", function()
  local WORDS = "größer\r\n€ 🦦\n"

  it("is the same with and without a byte-order mark", function()
    assert.equal(WORDS, text.decode(WORDS, "a.txt"))
    assert.equal(WORDS, text.decode("\u{FEFF}" .. WORDS, "a.txt"))
    assert.equal("", text.decode("", "a.txt"))
    assert.equal("", text.decode("\u{FEFF}", "a.txt"))
  end)

  it("is refused in any other encoding, with the file, the line and the advice", function()
    for bytes, line in pairs {
      ["one\r\ntwo\n-- gr\xF6\xDFer\n"] = 3, -- Latin-1
      ["one\n\xE2\x82"] = 2, -- a character that is cut short
      ["one\n\0\n\xF6"] = 2,
      ["\xFF\xFEp\0\n\0"] = 1, -- UTF-16
      ["p\0\n\0"] = 1, -- UTF-16 without a mark, in both byte orders
      ["\0p\0\n"] = 1,
      ["\xFF\xFE\0\0p\0\0\0"] = 1, -- UTF-32
    } do
      local none, err = text.decode(bytes, "a.txt")
      local message = ("a.txt: line %d is not UTF-8 text; convert it with: iconv -f ENCODING -t UTF-8"):format(line)
      assert.same({ nil, "codec", message }, { none, err.code, err.message })
    end
  end)

  it("keeps the lines of Lua where they are when the first one is for the shell", function()
    assert.equal("\nerror()", text.decode_lua("#!/usr/bin/env -S holt run\nerror()", "a.lua"))
    assert.equal("\r\nerror()", text.decode_lua("\xEF\xBB\xBF#!holt\r\nerror()", "a.lua"))
    assert.equal("-- #!", text.decode_lua("-- #!", "a.lua"))
  end)

  it("names a color code at the start of a Lua file", function()
    local _, err = load(text.decode_lua("\27[0mprint(1)", "a.lua"), "@a.lua")
    assert.equal("a.lua:1: unexpected symbol near '<\\27>'", err)
  end)

  it("is left alone when luac has compiled it", function()
    local compiled = string.dump(function() return 7 end)
    assert.equal(compiled, text.decode_lua(compiled, "a.luac"))
    assert.equal(compiled, text.decode_lua("#!holt\n" .. compiled, "a.luac"))
  end)
end)

describe("a file of text", function()
  it("is read whole, or the reason is told with its path", function()
    local path = nodes.folder() .. "/a file.txt"
    files.write(path, "\xEF\xBB\xBFone\r\n")
    assert.equal("one\r\n", text.read(path))
    assert.equal(path .. "x: No such file or directory", select(2, text.read(path .. "x")).message)
    assert.equal(nodes.folder() .. ": it is a folder", select(2, text.read(nodes.folder())).message)
  end)
end)
