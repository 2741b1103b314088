-- Bad links, and what is special to JavaScript, in the library for Node. Each job has one attempt, so a lost lease fails its row.
-- Tags: http
local languages = require("spec.helper.languages")
local test = require("holt.test")

local TIMEOUT = 60 + require("holt.test.waiting").timeout
local MEMBER = [[
  node = require("holt").node { cluster = { members = 1 } }
  node:http { listen = "127.0.0.1:%d", api = true }
  node:serve("never", function() require("holt").sleep(3600) end)
]]
local QUICK_ROWS = {
  { "fields", "has exact counters and keys" },
  { "properties", "gives a true Map whose entries are also properties, and sends back what was changed in either way" },
  { "gathered", "asks once for the handlers that are idle and those that end at once, and does not wait for the others" },
  { "curried", "fails a job whose handler returns a function, also if no result is kept" },
}
local SLOW_ROWS = {
  { "slow", "keeps a lease that is shorter than the transfer of its job, and of its result" },
  { "broken", "gives a job back whose transfer breaks" },
  { "late", "gives a job back that arrives after the time-out" },
  { "call", "does not repeat a call whose own time-out has ended" },
  { "random", "carries random values to a handler and back" },
  { "texts", "gives keys as texts with textKeys" },
  { "lossy", "sends what is not data as JSON does, and warns once for each type" },
  { "unawaited", "refuses a promise or an Error anywhere in an argument, but not in a result" },
  { "logged", "gives warnings to the option `log`, or writes them with the time, and outlasts a `log` that throws" },
  { "lost", "warns once a minute of lost handlers, and gives them a further timeout and drain" },
  { "converted", "calls toJSON as JSON does" },
  { "echo", "lets a listener of process.once finish when the signal comes twice" },
  { "resent", "passes on the signal that a listener of process.once sends again" },
  { "reason", "throws the code of a member that has answered, though the last one is unreachable" },
  { "stalled", "fails the puts that have waited behind a request that times out, and does not send them" },
  { "polls", "waits for more results than one request takes with polls side by side" },
  { "copies", "exits at SIGTERM beside a second copy of itself" },
}

local function define(rows)
  local programs = {}

  lazy_setup(function() -- The rows mostly wait, so they run side by side.
    local port = test.free_port()
    local nodes = test.up { script = test.write("member.lua", MEMBER:format(port)), nodes = { { name = "n1" } } }
    for i, row in ipairs(rows) do
      nodes.n1:eval(("assert(node:queue(%q):configure { keep = 600, attempts = 1 })"):format(row[1]))
      programs[i] = languages.program { "node", "spec/http/libraries/node_rows.mjs", row[1],
        env = { HOLT_URL = "http://127.0.0.1:" .. port } }
    end
  end)

  for i, row in ipairs(rows) do
    it(row[2], function()
      assert.equal(0, (programs[i]:wait(TIMEOUT)), programs[i]:output())
    end)
  end
end

describe("the library for Node", function() define(QUICK_ROWS) end)
describe("the library for Node #slow", function() define(SLOW_ROWS) end)
