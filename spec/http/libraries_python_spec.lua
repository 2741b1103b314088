-- What only the library for Python has. The assertions are in spec/http/libraries/python_cases.py.
-- Tags: http sample=4
local keys = require("spec.helper.keys")
local languages = require("spec.helper.languages")
local test = require("holt.test")

local TIMEOUT = 3 * require("holt.test.waiting").timeout

describe("the library for Python", function()
  local member, url, tls_url, authority

  teardown(languages.remove)

  lazy_setup(function()
    authority = keys.authority()
    authority:issue("localhost")
    local script = test.write("member.lua", ([[
      node = require("holt").node { cluster = { members = 1 } }
      node:serve("late", function() require("holt").sleep(2) return true end)
      secure = node:http { listen = "127.0.0.1:0", api = true, tls = { certificate = %q, key = %q } }
      web = node:http { listen = "127.0.0.1:0", api = true }]])
      :format(authority.folder .. "/localhost.crt", authority.folder .. "/localhost.key"))
    member = test.up({ script = script, nodes = { { name = "m" } } }).m
    url = member:wait_for("web and web.url")
    tls_url = "https://localhost:" .. member:eval("secure.url"):match(":(%d+)")
  end)

  for _, row in ipairs {
    { "crowd", "needs no thread for each waiting call or async handler" },
    { "cancel", "goes on after a canceled call, and cancels the task of a canceled job" },
    { "loop_ends", "gives jobs back when their loop ends" },
    { "earlier_handler", "calls an earlier signal handler after the jobs, and restores it" },
    { "late_call", "reports the time-out of a call, and does not repeat the call" },
    { "odd_keys", "fails a job whose keys a dict cannot hold, and goes on" },
    { "text_keys", "sends and gets keys as texts with text_keys" },
    { "default", "converts objects only with the option `default`, and finishes a job whose `default` raises" },
    { "lost_places", "warns again and again of handlers that outlast their jobs, with their stacks" },
    { "slow_link", "keeps a lease while a body and a result travel for longer than it lasts #slow" },
    { "interrupted_put", "puts again after Ctrl-C at any place of a put" },
    { "resting_thread", "keeps one thread for puts in a row, and ends it before a fork or after a pause" },
    { "nested_put", "puts from a signal handler at any place of another put" },
    { "inner_exit", "fails a job whose inner task exits, and goes on" },
    { "wordless_error", "fails a job whose error cannot be printed" },
    { "unawaited", "fails a job whose handler returns a list of coroutines" },
    { "loop_closes", "gives jobs back when their loop is closed with its tasks" },
    { "eager_tasks", "works on a loop that starts tasks eagerly" },
    { "tls", "awaits large requests and answers over TLS" },
    { "full_and_down", "raises the refusal of one member while another is down" },
    { "stalled", "fails the puts that have waited behind a request that times out, and does not send them" },
    { "fuzz", "reads HTTP answers in any pieces, and survives broken ones #slow" },
  } do
    it(row[2], function()
      member:eval(("assert(node:queue(%q):configure { keep = 600, attempts = 1, visibility = 600 })"):format(row[1]))
      local program = languages.program { "python3", "spec/http/libraries/python_cases.py", row[1],
        env = { PYTHONPATH = languages.python_path(), HOLT_URL = url, HOLT_TOKEN = false,
          TLS_URL = tls_url, TLS_CA = authority.folder .. "/ca.pem" } }
      assert.equal(0, (program:wait(TIMEOUT)), program:output())
    end)
  end
end)
