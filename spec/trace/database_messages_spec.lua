-- A database's message may quote values, so no span has it, however the error travels.
-- Tags: http
local holt = require("holt")
local lists = require("holt.util.lists")
local run_spans = require("spec.helper.run_spans")
local spans_of = require("spec.helper.spans")
local test = require("holt.test")

local NODE = run_spans.PRELUDE .. [[
  node, db = holt.node { cluster = { members = 1 } }, holt.postgres "postgres://db/shop"
  record()
  local function store()
    return db:execute "insert into customers values (1)"
  end
  local WAYS = {
    returned = store,
    raised = function() assert(store()) end,
    text = function() error("cannot store: " .. select(2, store())) end,
    cause = function() error(tostring(holt.errors.new("declined", "no", { cause = select(2, store()) }))) end,
    field = function() return nil, { why = select(2, store()) } end,
  }
  local function fail(way)
    return WAYS[way]()
  end

  local flow = node:workflow("flow", { attempts = 2, backoff = 0.01 }, function(w, way)
    w:step("store", function() return fail(way) end)
  end)
  local queue = node:queue("jobs", { attempts = 1 })
  local parent = node:workflow("parent", { attempts = 1 }, function(w, way)
    return w:job("store", queue, way)
  end)
  queue:work(fail)
  node:serve("store", fail)
  node:on("store", fail, { own = true })
  node:http { listen = "127.0.0.1:0" }:get("/:way", function(request) return assert(fail(request.params.way)) end)

  function try(way)
    node:emit("store", way)
    node:call("store", way)
    assert(flow:start(way, way))
    assert(parent:start(way, way))
    repeat
      holt.sleep(0.1)
    until flow:get(way).state == "stuck" and parent:get(way).state == "failed"
    return flow:get(way).error
  end
]]

describe("a database's message", function()
  it("is in no span of a handler, call, route, job, step or run", function()
    local options = { script = test.write("node.lua", NODE), nodes = 1, seeds = 1, errors = "ignore" }
    test.sim("failures", options, function(s)
      s:stand_in("postgres://db", function()
        return nil, { sqlstate = "22007", message = 'no date: "secret"' }
      end)
      s:ready()
      for _, way in ipairs({ "returned", "raised", "text", "cause", "field" }) do
        assert.matches("secret", s:eval("n1", ("try(%q)"):format(way)))
        s:request("n1", "/" .. way)
      end
      local spans = s:eval("n1", "spans")
      for _, name in ipairs({ "process store", "store", "GET /:way", "process jobs", "step store", "stuck flow", "end parent" }) do
        local failures = lists.pluck(run_spans.named(spans, name), "error")
        assert.matches("postgres db:5432/…", holt.json.encode(failures), 1, true, name)
      end
      assert.not_matches("secret", holt.json.encode(spans))
    end)
  end)

  it("is recognised behind each kind of address, and other texts stay whole", function()
    local spans = spans_of.collect()
    finally(spans.stop)
    for message, expected in pairs({
      ["postgres [::1]:5432,b:5433/shop: secret (SQLSTATE 23505)"] = "postgres [::1]:5432,b:5433/… (SQLSTATE 23505)",
      ["postgres /my sockets:5432/shop: sec"] = "postgres /my sockets:5432/…",
      ["postgres :5432/: secret of redis a:1"] = "postgres :5432/…",
      ["redis a:1 answered: ERR secret of postgres b:2/"] = "redis a:1…",
      ["remote_map 'm': its store refused: ERR secret"] = "remote_map 'm': its store refused…",
      ['connection to server on socket "/s" failed: FATAL: 28000: secret'] = 'connection to server on socket "/s" failed: FATAL: 28000…',
      ['connection to server at "db" failed: Connection refused'] = 'connection to server at "db" failed: Connection refused',
      ["postgres is slow at 12:30/13:00, and redis too"] = "postgres is slow at 12:30/13:00, and redis too",
    }) do
      pcall(holt.span, "work", error, message, 0)
      assert.equal(expected, spans.named.work.error.message)
    end
  end)
end)
