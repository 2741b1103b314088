-- The bytes that puts and a queue's options have in the log. Release 0.5.0 writes the same, except for `max_jobs`.
local test = require("holt.test")

local PUT, PUT_AT, PUT_BACK, CONFIGURE, PUT_FOR, PUT_BACK_FOR = 12, 33, 36, 39, 41, 43
local DECLARE, DECLARE_BACK, PUT_UNTIL, CONFIGURE_MORE, DECLARE_MORE, DECLARE_BACK_MORE = 53, 54, 64, 66, 67, 68
local SET_OPTIONS = 72
local DAY_MS, ABSENT, LATER = 86400000, -1, 4000000000

-- An operation on the first object of its command.
local function operation(op, value, numbers, texts)
  local bytes = string.pack("BB", 0, op) .. (value and string.pack("<s4", string.char(0xa0 + #value) .. value) or "")
  bytes = bytes .. string.pack("<" .. ("i8"):rep(#numbers), table.unpack(numbers))
  return bytes .. string.pack("<" .. ("s2"):rep(#texts), table.unpack(texts))
end

local function page(...)
  return string.pack("<" .. ("i8"):rep(10), ...)
end

local function put(op, body, numbers, texts)
  return function(options)
    return { ("q:put(%q, %s)"):format(body, options), ("node:txn(function(t) t:put(q, %q, %s) end)"):format(body:upper(), options) },
      { operation(op, body, numbers, texts), operation(op, body:upper(), numbers, texts) }
  end
end

local PUTS = {
  ["{}"] = put(PUT, "a", { 0, 0, DAY_MS }, { "", "" }),
  ["{ id = 'i', key = 'k', priority = -3, delay = 1.5, remember = 0 }"] = put(PUT, "b", { 1500, -3, 0 }, { "k", "i" }),
  ["{ id = 'j', remember = 86400 }"] = put(PUT, "c", { 0, 0, DAY_MS + 1 }, { "", "j" }),
  ["{ at = 4e9, priority = 1 }"] = put(PUT_AT, "d", { LATER * 1000, 1, DAY_MS }, { "", "" }),
  ["{ tenant = 't', key = 'k' }"] = put(PUT_FOR, "e", { 0, 0, DAY_MS, 0 }, { "k", "", "t" }),
  ["{ tenant = 't', at = 4e9 }"] = put(PUT_FOR, "f", { 0, 0, DAY_MS, LATER * 1000 }, { "", "", "t" }),
  ["{ expires_at = 4e9, delay = 2, tenant = 't' }"] = put(PUT_UNTIL, "g", { 2000, 0, DAY_MS, 0, LATER * 1000 }, { "", "", "t" }),
  ["{ expires = math.huge }"] = put(PUT, "h", { 0, 0, DAY_MS }, { "", "" }),
}

describe("the log of a member", function()
  local node

  local function assert_logs(calls, expected)
    for _, call in ipairs(calls) do
      node:eval(("assert(%s)"):format(call))
    end
    local files <close> = assert(io.popen(("find '%s' -type f -exec cat {} +"):format(node:eval("return data"))))
    local log = files:read("a")
    for i, bytes in ipairs(expected) do
      assert(log:find(bytes, 1, true), ("the log lacks operation %d of %s"):format(i, calls[1]))
    end
  end

  before_each(function()
    node = test.start({ name = "m", args = { test.folder() }, script = [[
      data = arg[1]
      node = require("holt").node { data = data, cluster = { name = "forms", members = 1 } }
      assert(node:ready())
      q = node:queue("q")]] })
    node:wait_for("q")
  end)

  it("has each put in the oldest form that carries its options", function()
    for options, case in pairs(PUTS) do
      assert_logs(case(options))
    end
  end)

  it("has the jobs of an import in their released forms", function()
    local job = "{ body = 'x', number = 7, priority = 2, attempts = 3, delay = 4, age = 5, key = 'k', id = 'i', error = 'e', "
      .. "traceback = 'b', from = 'f' }, { body = 'y', at = 4e9, tenant = 't' }"
    assert_logs({ ("q:import { kind = 'queue', items = {}, jobs = { %s } }"):format(job) }, {
      operation(PUT_BACK, "x", { 7, 2, 3, 4000, 0, 5000 }, { "k", "i", "e", "b", "f" }),
      operation(PUT_BACK_FOR, "y", { 0, 0, 0, 0, LATER * 1000, 0 }, { "", "", "", "", "", "t" }),
    })
  end)

  it("has the options from max_jobs on in a tagged tail", function()
    assert_logs({ "node:queue('bounded', { max_jobs = 20 }):options()", "q:configure { max_jobs = false }" }, {
      operation(SET_OPTIONS, nil, { 1, 1 }, { string.pack("<Bi8", 12, 20), "m" }),
      operation(SET_OPTIONS, nil, { 0, 0 }, { string.pack("<Bi8", 12, ABSENT), "" }),
    })
  end)

  it("has declarations, changes and imported digests of options in their released forms", function()
    local all = "{ visibility = 1, timeout = 2, attempts = 3, backoff = { min = 4, max = 5 }, remember = 6, keep = 7, rate = 8, "
      .. "per_tenant = { workers = 9, rate = 0.01 }, dead = 'd', concurrency = 12 }"
    assert_logs({ ("node:queue('all', %s):options()"):format(all) }, {
      operation(DECLARE, nil, { 1 }, { "d", page(1000, 2000, 3, 4000, 5000, 6000, 7000, 8000, 9, 10), "m" }),
      operation(DECLARE_MORE, nil, { 1 }, { "", string.pack("<i8", 12) .. string.pack("<i8", ABSENT):rep(9), "m" }),
    })
    assert_logs({ "q:configure { concurrency = false, visibility = 3, dead = 'e', keep = 0, rate = false }" }, {
      operation(CONFIGURE, nil, { 10, 0 }, { "e" }) .. operation(CONFIGURE, nil, { 6, 0 }, { "" })
        .. operation(CONFIGURE, nil, { 7, ABSENT }, { "" }) .. operation(CONFIGURE, nil, { 0, 3000 }, { "" })
        .. operation(CONFIGURE_MORE, nil, { 0, ABSENT }, {}),
    })
    assert_logs({ "q:import { kind = 'queue', items = {}, declared = require('holt').base64.encode(('1'):rep(44) .. ('2'):rep(44)) }" }, {
      operation(DECLARE_BACK, nil, {}, { ("1"):rep(44) }) .. operation(DECLARE_BACK_MORE, nil, {}, { ("2"):rep(44) }),
    })
  end)
end)
