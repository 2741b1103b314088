-- Digests, random bytes, UUIDs, encodings and times, against the vectors of their RFCs and against coreutils.
local core = require("holt.core")
local holt = require("holt")
local test = require("holt.test")

local crypto, base64, hex, time = holt.crypto, holt.base64, holt.hex, holt.time

local function output(command, input)
  local exit = assert(holt.process.run(command, { input = input }))
  assert(exit.ok, exit.stderr)
  return exit.stdout
end

local function noise(count)
  local bytes = {}
  for i = 1, count do
    bytes[i] = string.char(math.random(0, 255))
  end
  return table.concat(bytes)
end

-- The text with a byte replaced, added or taken out.
local function mutate(text, alphabet)
  local at, pick = math.random(#text + 1), math.random(#alphabet)
  return text:sub(1, at - 1) .. alphabet:sub(pick, pick):rep(math.random(0, 1)) .. text:sub(at + math.random(0, 1))
end

local function refusal(result, err)
  assert.is_nil(result)
  assert.equal("codec", err.code)
  return err.message
end

before_each(function()
  math.randomseed(7)
end)

describe("holt.crypto", function()
  it("makes the digests of coreutils, at once and from pieces", function()
    for _, algorithm in ipairs { "sha1", "sha224", "sha256", "sha384", "sha512" } do
      local head, tail = noise(1000), "\0" .. noise(129)
      local hash = crypto.hash(algorithm)
      assert.equal(output({ algorithm .. "sum" }, ""):match("%x+"), hash:digest("hex"))
      local expected = output({ algorithm .. "sum" }, head .. tail):match("%x+")
      assert.equal(expected, hash:update(head):update(""):update(tail):digest("hex"))
      if algorithm ~= "sha1" and algorithm ~= "sha224" then -- These two have no function of their own.
        assert.equal(expected, crypto[algorithm](head .. tail, "hex"))
      end
    end
    assert.same({ 32, "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=", "47DEQpj8HBSa-_TImW-5JCeuQeRkm5NMpJWZG3hSuFU" },
      { #crypto.sha256(""), crypto.sha256("", "base64"), crypto.sha256("", "base64url") })
  end)

  it("signs as RFC 4231 and RFC 2202 do, also with a long and an empty key", function()
    local text = "what do ya want for nothing?"
    assert.equal("effcdf6ae5eb2fa2d27416d5f184df9c259a7c79", crypto.hmac("sha1", "Jefe", text, "hex"))
    assert.equal("5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843", crypto.hmac("sha256", "Jefe", text, "hex"))
    assert.equal("164b7a7bfcf819e2e395fbe73b56e0a387bd64222e831fd610270cd7ea250554"
      .. "9758bf75c05a994a6d034f65f8f0e6fdcaeab1a34d4a6b4b636e070a38bce737", crypto.hmac("sha512", "Jefe", text, "hex"))
    assert.equal("60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54",
      crypto.hmac("sha256", ("\xaa"):rep(131), "Test Using Larger Than Block-Size Key - Hash Key First", "hex"))
    assert.equal("b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad", crypto.hmac("sha256", "", "", "hex"))
  end)

  it("does not show a key that is in the place of the algorithm, and takes no missing key", function()
    assert.not_matches("sesame", select(2, pcall(crypto.hmac, "sesame", "body", "sha256")))
    assert.error_matches(function() crypto.hmac("sha256", nil, "body") end, "the key must be a string, got nil")
    assert.error_matches(function() crypto.sha256("body", "HEX") end, "the encoding must be")
  end)

  it("finds only the same bytes equal", function()
    assert.is_true(crypto.equal("a\0b", "a\0b") and crypto.equal("", ""))
    for _, pair in ipairs { { "a\0b", "a\0c" }, { "a", "ab" }, { "a", "" }, { "a" }, {}, { 1, "1" } } do
      assert.is_false(crypto.equal(pair[1], pair[2]))
    end
  end)

  it("gives random bytes of every value, never the same", function()
    local bytes = crypto.random(20000)
    for byte = 0, 255 do
      assert(bytes:find(string.char(byte), 1, true), byte)
    end
    assert.same({ 20000, "", 10 }, { #bytes, crypto.random(0), #crypto.random(5, "hex") })
    assert.not_equal(crypto.random(16), crypto.random(16))
    for _, wrong in ipairs { -1, 1.5, 0 / 0, 1 << 30, "8" } do
      assert.error_matches(function() crypto.random(wrong) end, "whole number of bytes")
    end
  end)
end)

describe("holt.uuid", function()
  local function shape(version)
    return "^" .. ("xxxxxxxx_xxxx_Vxxx_[89ab]xxx_xxxxxxxxxxxx"):gsub("[xV_]", { x = "[0-9a-f]", V = version, _ = "%-" }) .. "$"
  end

  it("of version 4 varies in all 122 free bits", function()
    local ones, zeros = { 0, 0 }, { 0, 0 }
    for _ = 1, 100 do
      local id = holt.uuid.v4()
      assert.matches(shape("4"), id)
      for half = 1, 2 do
        local bits = tonumber(id:gsub("-", ""):sub(half * 16 - 15, half * 16), 16)
        ones[half], zeros[half] = ones[half] | bits, zeros[half] | ~bits
      end
    end
    assert.same({ ~0xf000, -1 >> 2 }, { ones[1] & zeros[1], ones[2] & zeros[2] })
  end)

  it("of version 7 begins with the time, and rises within a millisecond, across a reload and when the clock goes back", function()
    test.sim("ids", { script = test.write("idle.lua", 'holt = require "holt" holt.node {}'), nodes = { "a" }, seeds = 1 }, function(s)
      s:ready()
      local last, first_ms, now = "", s:eval("a", "tonumber(holt.uuid.v7():gsub('-', ''):sub(1, 12), 16), holt.time.now()")
      assert.equal(math.floor(now * 1000), first_ms)
      for _, skew in ipairs { 0, -3600, 60, 0 } do
        s:skew("a", skew)
        assert(s:reload("a"))
        for _, id in ipairs(s:eval("a", "local ids = {} for i = 1, 300 do ids[i] = holt.uuid.v7() end return ids")) do
          assert(id:find(shape("7")) and id > last, id)
          last = id
        end
      end
    end)
  end)
end)

it("a seed repeats random bytes, UUIDs and times; other seeds, nodes and starts have others", function()
  local script = test.write("draw.lua", [[
    local holt = require "holt"
    holt.node {}
    print("drawn", holt.crypto.random(40, "hex"), holt.uuid.v4(), holt.uuid.v7(), holt.time.format())]])
  local function draw(seed)
    local lines = {}
    local report = test.sim.run({ script = script, nodes = { "a", "b" }, seed = seed, seeds = 1 }, function(s)
      s:ready()
      s:crash("a")
      s:restart("a")
      s:ready()
      lines = {}
      for line in (s:output("a") .. s:output("b")):gmatch("drawn\t([^\n]+)") do
        lines[#lines + 1] = line
      end
    end)
    assert.is_nil(report.failure)
    return lines
  end
  local first, seen = draw(1), {}
  assert.same(first, draw(1))
  assert.equal(6, #table.move(draw(2), 1, 3, #first + 1, first))
  for _, line in ipairs(first) do
    assert.matches("\t2020%-09%-13T", line)
    for value in line:gmatch("(%S+)\t") do
      assert.is_nil(seen[value])
      seen[value] = true
    end
  end
end)

describe("base64 and hex", function()
  it("have the vectors of RFC 4648", function()
    for length, text in ipairs { "Zg==", "Zm8=", "Zm9v", "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy" } do
      local bytes = ("foobar"):sub(1, length)
      assert.same({ text, bytes, bytes }, { base64.encode(bytes), base64.decode(text), base64.decode((text:gsub("=", ""))) })
    end
    assert.same({ "", "", "", "" }, { base64.encode(""), base64.decode(""), hex.encode(""), hex.decode("") })
    assert.same({ "666f6f626172", "foobar" }, { hex.encode("foobar"), hex.decode("666F6f626172") })
  end)

  it("agree with coreutils on two megabytes #slow", function()
    local bytes = noise(10007):rep(200)
    local wrapped, url = output({ "base64" }, bytes), output({ "basenc", "--base64url", "-w0" }, bytes)
    local digits = output({ "basenc", "--base16", "-w0" }, bytes)
    assert(base64.encode(bytes) == wrapped:gsub("\n", "") and base64.encode_url(bytes) == url:gsub("=", ""))
    assert(base64.decode(wrapped) == bytes and base64.decode(url) == bytes)
    assert(hex.encode(bytes) == digits:lower() and hex.decode(digits) == bytes)
  end)

  it("refuse what is none, and say where", function()
    for _, text in ipairs { "Z", "Zg=", "Zg===", "Z===", "====", "Zg==Zg==", "Z=g=", "Zm9v=" } do
      assert.matches("length or its padding", refusal(base64.decode(text)))
    end
    assert.matches("byte 3 ", refusal(base64.decode("Zm\0v")))
    assert.matches("odd", refusal(hex.decode("abc")))
    assert.matches("byte 2 ", refusal(hex.decode("0x10")))
    assert.matches("byte 3 ", refusal(hex.decode("ab\0\0")))
  end)

  it("read damaged texts exactly when their grammar allows them", function()
    for _ = 1, 3000 do
      local text = mutate(base64.encode(noise(math.random(0, 9))), "=Az-_+/ \n\0\xff*")
      local digits, padding = text:gsub("[ \n]", ""):match("^([%w+/_-]*)(=?=?)$")
      local is_valid = digits and #digits % 4 ~= 1 and (padding == "" or (#digits + #padding) % 4 == 0)
      assert((is_valid and #digits * 3 // 4 or nil) == (base64.decode(text) and #base64.decode(text)), text)
      text = mutate(hex.encode(noise(math.random(0, 9))), "09afAFgG:/@` \0\xff")
      assert((#text % 2 == 0 and not text:find("%X") and text:lower() or nil) == (hex.decode(text) and hex.encode(hex.decode(text))), text)
    end
  end)
end)

describe("holt.time", function()
  it("reads the examples of RFC 3339, and times as people and databases write them", function()
    for text, seconds in pairs {
      ["1985-04-12T23:20:50.52Z"] = 482196050.52, ["1996-12-19T16:39:57-08:00"] = 851042397, ["1990-12-31T23:59:60Z"] = 662688000,
      ["1990-12-31T15:59:60-08:00"] = 662688000, ["1937-01-01T12:00:27.87+00:20"] = -1041337172.13,
      ["2000-02-29t00:00:00z"] = 951782400, ["2000-02-29 02:00:00+02"] = 951782400, ["2000-02-29 05:30:00 +0530"] = 951782400,
      ["1970-01-01T00:00:00,5-00:00"] = 0.5, ["1970-01-01T00:00:01.25" .. ("0"):rep(400) .. "Z"] = 1.25,
      ["0000-01-01T00:00:00Z"] = -62167219200, ["9999-12-31T23:59:59Z"] = 253402300799,
    } do
      assert.same({ seconds, math.type(seconds) }, { assert(time.parse(text)), math.type((time.parse(text))) }, text)
    end
  end)

  it("refuses what is no time", function()
    for problem, texts in pairs {
      ["no such day"] = { "1900-02-29T00:00:00Z", "2030-04-31T00:00:00Z", "2030-13-01T00:00:00Z", "2030-00-01T00:00:00Z",
        "2030-01-00T00:00:00Z" },
      ["no such time"] = { "2030-01-01T24:00:00Z", "2030-01-01T00:60:00Z", "2030-01-01T12:00:60Z", "2030-01-01T23:59:61Z" },
      ["Z or an offset"] = { "2030-01-01T00:00:00", "2030-01-01T00:00:00.Z", "2030-01-01T00:00:00+24:00", "2030-01-01T00:00:00+01:60",
        "2030-01-01T00:00:00Z\n", "2030-01-01T00:00:00+01:" },
      ["write it as"] = { "", "2030-01-01", "2030-1-1T00:00:00Z", " 2030-01-01T00:00:00Z" },
    } do
      for _, text in ipairs(texts) do
        assert.matches(problem, refusal(time.parse(text)))
      end
    end
  end)

  it("writes fractions without rounding up, and offsets", function()
    assert.equal("1985-04-12T23:20:50.520Z", time.format(482196050.52))
    assert.equal("1969-12-31T23:59:59.750Z", time.format(-0.25))
    assert.equal("1999-12-31T23:59:59.999Z", time.format(946684799.9999))
    assert.equal("1999-12-31T23:59:59Z", time.format(946684799.9999, { digits = 0 }))
    assert.equal("0000-01-01T00:00:00.000000Z", time.format(-62167219200, { digits = 6 }))
    assert.equal("1969-12-31T20:30:00.000-03:30", time.format(0, { offset = -12600 }))
    for _, wrong in ipairs { 0 / 0, math.huge, 1.7e12, math.mininteger, "0", false } do
      assert.error_matches(function() time.format(wrong) end, "seconds since 1970")
    end
    assert.error_matches(function() time.format(0, { offset = 2 }) end, "whole minutes")
    assert.is_true(core.wall() <= time.now())
  end)

  it("agrees with date(1) on random times, and on the damaged ones that it takes", function()
    local texts, seconds = {}, {}
    for _ = 1, 1000 do
      local whole, offset, ms = math.random(-6e10 // 1, 25e10 // 1), math.random(-1439, 1439) * 60, math.random(0, 999)
      local text = time.format(whole + ms / 1000, { offset = offset })
      assert(time.parse(text) == whole + ms / 1000, text)
      texts[#texts + 1], seconds[#texts + 1] = text, ("%d.%03d"):format(whole, ms)
      text = mutate(text, "0123456789:-+TZ. \0")
      local parsed = time.parse(text)
      if parsed and text:find("%.%d%d%d[+-]%d%d:%d%d$") and not text:find(":60") then
        texts[#texts + 1], seconds[#texts + 1] = text, ("%d.%s"):format(math.floor(parsed), text:match("%.(%d+)"))
      end
    end
    assert.is_true(#texts > 1100)
    assert.equal(table.concat(seconds, "\n") .. "\n", output({ "date", "-u", "-f", "-", "+%s.%3N" }, table.concat(texts, "\n")))
  end)
end)
