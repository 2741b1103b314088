--- The parsers of HTTP on seeded changes of good input. HOLT_SEED chooses the changes, HOLT_SPEC_SCALE how many.
-- Tags: http
local errors = require("holt.errors")
local links = require("holt.http.links")
local proxies = require("holt.http.proxy")
local requests = require("holt.http.request")
local router = require("holt.http.router")
local seeds = require("spec.helper.seeds")
local sockets = require("holt.http.socket")
local syntax = require("holt.http.syntax")
local upgrade = require("holt.http.upgrade")
local websocket_url = require("holt.net.websocket_url")
local wire = require("holt.util.native")("holt.http.wire", "the spec", 1)

local SEED, RUNS = seeds.first, seeds.sample_of(20000, 3000) * tonumber(os.getenv("HOLT_SPEC_SCALE") or 1)
local WORDS = { "\r\n", "\r", "\n", " ", ":", "%", "..", "/", '"', ";", "--", "\0", "ffffffffffffffff", "" }

local function changed(text)
  for _ = 1, math.random(0, 3) do
    local at, from = math.random(0, #text), math.random(0, #text)
    local put = ({ string.char(math.random(0, 255)), WORDS[math.random(#WORDS)], text:sub(from, from + 30) })[math.random(3)]
    text = text:sub(1, at) .. put .. text:sub(at + math.random(1, 3))
  end
  return text
end

-- `check` returns whether the input was taken; some must be, and some not.
local function fuzz(sample, check)
  math.randomseed(SEED)
  local taken = 0
  for _ = 1, RUNS do
    local input = changed(sample)
    local ok, result = pcall(check, input)
    taken = taken + (result and 1 or 0)
    if not ok then
      error(("seed %d, input %q: %s"):format(SEED, input, result))
    end
  end
  assert.is_true(taken > 0 and taken < RUNS)
end

-- A stream whose other side answers a handshake with `answer`, in which @ stands for the right key.
local function server_that_says(answer)
  local function take(count, skipped)
    if not count or count > #answer then
      return errors.fail("end_of_stream", "the end")
    end
    local bytes = answer:sub(1, count)
    answer = answer:sub(count + skipped + 1)
    return bytes
  end
  return {
    write = function(_, request)
      answer = answer:gsub("@", sockets.accept_of(request:match("Key: (%S+)")))
      return true
    end,
    read_between = function(_, count) return take(count, 0) end,
    read_until = function(_, delimiter)
      local at = answer:find(delimiter, 1, true)
      return take(at and at - 1, #delimiter)
    end,
  }
end

-- `read(input, size)` feeds pieces of that size; what it finds must not depend on the size.
local function in_pieces(read)
  return function(input)
    local whole, cut = read(input, #input), read(input, math.random(9))
    return whole ~= cut and error(("%q, but in pieces %q"):format(whole, cut)) or whole ~= ""
  end
end

describe("changed input", function()
  it("gives the same requests in whatever pieces it comes, and no path leaves its root", function()
    local routes = router()
    routes:add("*", "/:a/*b", print)
    fuzz("POST /a/%2e./b?c=d HTTP/1.1\r\nHost: a\r\nE:\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nab\r\n0\r\nT: u\r\n\r\n"
      .. "PUT http://a/b/c HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc", in_pieces(function(input, size)
      local parser <close>, found = wire.parser(120, 10), {}
      for from = 1, #input, size do
        local piece, at = input:sub(from, from + size - 1), 1
        while at and at <= #piece do
          local outcome, request, after = parser:feed(piece, at)
          at = outcome == "request" and after
          if at then
            local path = requests.prepare(request, "")
            local rest = path and select(2, routes:find("GET", path)).b or ""
            assert(#request.body <= 10 and not ("/" .. rest .. "/"):find("/../", 1, true))
            found[#found + 1] = table.concat({ request.method, request.target, request.headers.host or "", request.body }, " ")
          end
        end
      end
      return table.concat(found, "\n")
    end))
  end)

  it("gives the same messages of a WebSocket in whatever pieces it comes", function()
    fuzz("\1\x82\0\0\0\0ab\x89\x80\1\2\3\4\x80\x81\0\0\0\0c\x82\x83\1\2\3\4xyz\x88\x82\0\0\0\0\3\xE8", in_pieces(function(input, size)
      local framer <close>, found = wire.framer(8), {}
      for from = 1, #input, size do
        local _, messages = framer:feed(input:sub(from, from + size - 1))
        for i = 1, #messages, 2 do
          assert(#messages[i] <= 8 and (messages[i + 1] or utf8.len(messages[i])))
          found[#found + 1] = messages[i]
        end
      end
      return table.concat(found, "\n")
    end))
  end)

  it("gives a client the same messages in whatever pieces it comes", function()
    fuzz("\1\2ab\x89\0\x80\1c\x82\3xyz\x88\2\3\xE8", in_pieces(function(input, size)
      local framer <close>, found = wire.framer(8, true), {}
      for from = 1, #input, size do
        local _, messages = framer:feed(input:sub(from, from + size - 1))
        for i = 1, #messages, 2 do
          assert(#messages[i] <= 8 and (messages[i + 1] or utf8.len(messages[i])))
          found[#found + 1] = messages[i]
        end
      end
      return table.concat(found, "\n")
    end))
  end)

  it("is the handshake of a WebSocket's server, or has a reason why not #slow", function()
    local plan = { url = assert(websocket_url.parse("ws://host/")), protocols = { "a" } }
    for _, sample in ipairs({
      "HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: @\r\nSec-WebSocket-Protocol: a\r\n\r\n",
      'HTTP/1.1 100 \r\n\r\nHTTP/1.1 302 \r\nLocation: /a\r\nContent-Type: application/json\r\nContent-Length: 13\r\n\r\n{"error":"a"}',
    }) do
      fuzz(sample, function(input)
        local headers, err = upgrade.request(server_that_says(input), plan, math.huge)
        assert(headers and input:find("@", 1, true) or err.code and not err.message:find("%c"))
        return headers or err.status
      end)
    end
  end)

  it("is a URL, a proxy or a forwarded address, or is passed over #slow", function()
    fuzz("wss://me:p%40@[::ffff:10.0.0.1]:8443/a?b, 192.0.2.1:80,fd00::1", function(input)
      local url, problem = websocket_url.parse((input:gsub(" ", "")))
      assert(problem or not (url.site .. url.target):find("[%c ]"))
      assert(#{ proxies.parse((input:gsub("^wss", "http"))) } > 0)
      assert(links.origin("127.0.0.1:1", input, { "fd00::/8" }):find("^[][%x:.]+:%d$"))
      return url
    end)
  end)

  it("is a form or has a reason why not, and survives a query #slow", function()
    fuzz('--b\r\nContent-Disposition: form-data; name="a"; filename=c\r\nContent-Type: x\r\n\r\none\r\n--b--\r\n', function(input)
      assert(syntax.decode_query(input))
      assert(syntax.decode_query(syntax.encode_query({ [input] = input }))[input] == input)
      local form, all = syntax.decode_multipart(input, "b")
      assert(type(all) == (form and "table" or "string"))
      return form
    end)
  end)
end)
