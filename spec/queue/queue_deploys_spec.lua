-- Whose options a queue has through reloads, restarts, deploys and imports: those of its script, or those of an operator.
-- Tags: sample=2
local test = require("holt.test")
local text_of = require("holt.json").encode

-- Every option, with values that differ for each n.
local function options(n)
  return { visibility = n, timeout = n, attempts = n, backoff = { min = n, max = 2 * n }, dead = "dead" .. n, rate = n, remember = n,
    keep = n, per_tenant = { workers = n, rate = n } }
end

local OLD, NEW, OPERATOR = options(5), options(7), options(1)
local SCRIPT = ([[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  queue = node:queue("q", wanted or holt.json.decode(%q))
]]):format(text_of(OLD))

for kind, names in pairs({ members = { "n1", "n2", "n3" }, clients = { "c1", "c2", "c3" } }) do
  local a, b, c = table.unpack(names)

  local function scenario(title, f)
    local settings = { script = test.write("deploys.lua", SCRIPT), nodes = 3, clients = kind == "clients" and 3 or nil, seeds = 1 }
    test.sim(title, settings, function(s)
      s:ready()
      s:run(1)
      f(s)
    end)
  end

  local function stored(s)
    s:run(3)
    return s:eval(a, "queue:options({ linearizable = true })")
  end

  local function deploy(s, name, wanted)
    s:eval(name, "wanted = ...", wanted)
    s:reload(name)
    return stored(s)
  end

  describe("the options of a script at " .. kind, function()
    scenario("leave an operator's values through a purge, a reload and a restart, except the one that changes", function(s)
      s:eval(a, "assert(queue:configure(...) and queue:put(1) and queue:clear())", OPERATOR)
      assert.same(OPERATOR, deploy(s, a, OLD))
      s:restart(b)
      assert.same(OPERATOR, stored(s))
      local script, expected = options(5), options(1)
      script.backoff.max, expected.backoff = 99, { min = 5, max = 99 }
      assert.same(expected, deploy(s, a, script))
    end)

    scenario("are stored once by a deploy node by node, and again by a rollback", function(s)
      assert.same(NEW, deploy(s, a, NEW))
      s:restart(c) -- It still has the old script.
      assert.same(NEW, stored(s))
      s:eval(a, "assert(queue:configure(...))", OPERATOR)
      assert.same(OPERATOR, deploy(s, b, NEW))
      assert.same(OLD, deploy(s, a, OLD))
    end)

    scenario("are logged when they replace an operator's value", function(s)
      s:eval(a, "assert(queue:configure({ rate = 0.5, attempts = 1 }))")
      deploy(s, a, OLD)
      assert.not_matches("this script changes", s:output(a))
      deploy(s, a, { rate = 7, attempts = OLD.attempts })
      assert.matches("this script changes [^\n]* stored: rate from 0.5 to 7\n", s:output(a))
    end)

    scenario("leave an operator's values that an import has brought", function(s)
      s:eval(a, [[assert(queue:configure(...))
        local copy <close> = node:queue("copy")
        assert(copy:import(queue:export()))]], OPERATOR)
      assert.same(OPERATOR, s:eval(b, "node:queue('copy', ...):options()", OLD))
      assert.same(NEW, s:eval(c, "node:queue('copy', ...):options()", NEW))
    end)
  end)
end
