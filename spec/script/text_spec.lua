local files = require("spec.helper.files")
local nodes = require("holt.test")
local text = require("holt.util.text")

local function utf16(format, words)
  local units = {}
  for _, code in utf8.codes(words) do
    if code >= 0x10000 then
      units[#units + 1] = format:pack(0xD800 + (code - 0x10000 >> 10))
      units[#units + 1] = format:pack(0xDC00 + (code - 0x10000 & 0x3FF))
    else
      units[#units + 1] = format:pack(code)
    end
  end
  return table.concat(units)
end

describe("text from an editor or a shell", function()
  local WORDS = "größer\r\n€ 🦦\n" .. ("x"):rep(500)

  it("is the same in UTF-8, with a byte-order mark, and in UTF-16", function()
    for name, bytes in pairs {
      plain = WORDS,
      marked = "\xEF\xBB\xBF" .. WORDS,
      little = "\xFF\xFE" .. utf16("<I2", WORDS),
      big = "\xFE\xFF" .. utf16(">I2", WORDS),
      dos = WORDS .. "\26",
    } do
      assert.equal(WORDS, text.decode(bytes, "a.txt"), name)
    end
    assert.equal("", text.decode("", "a.txt"))
    assert.equal("", text.decode("\xFF\xFE", "a.txt"))
  end)

  it("names the file and the encoding when it cannot be read", function()
    for encoding, bytes in pairs {
      ["UTF-16 without a byte-order mark"] = utf16("<I2", "print"),
      ["UTF-32"] = "\xFF\xFE\0\0p\0\0\0",
      ["UTF-16 that is cut short or damaged"] = "\xFF\xFE" .. utf16("<I2", "print"):sub(1, -2),
    } do
      local none, err = text.decode(bytes, "a.txt")
      assert.same({ nil, "codec", "a.txt is text in " .. encoding .. ", which cannot be read; save it as UTF-8" },
        { none, err.code, err.message })
    end
    local _, err = text.decode("\xFF\xFE\x3D\xD8p\0", "a.txt") -- half of a pair
    assert.matches("damaged", err.message)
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
    local compiled = string.dump(function() return 7 end) .. "\26"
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
