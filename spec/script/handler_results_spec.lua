-- Every kind of handler with every kind of result: the table "What a handler's results mean" of docs/run/debugging.md.
-- Tags: http sample=4
local kinds = require("spec.helper.handler_kinds")
local lists = require("holt.util.lists")
local test = require("holt.test")

local SCRIPT = [[
  package.path = ROOT .. "/?.lua;" .. package.path
  holt = require "holt"
  probe = require "spec.helper.contract_probe"
  node = holt.node { handler_warning = 0, cluster = { members = 1 } }
  if holt.stash.hook then
    holt.on_stop(holt.stash.hook)
    holt.stash.hook = nil
  end
]]

local THROUGH_PCALL = { "quiet", job = "retried, told", step = "done, quiet", workflow = "done, quiet", journal = "told" }

-- "told": the caller gets an error, or the log has a line. A kind that stores its result also has its fate, as in "retried, told".
-- The first value holds for the kinds that are not named.
-- A service that returns nothing gets a warning. A route cannot send the response of another server as its own.
local RESULTS = {
  ["returns a value"] = { "quiet", job = "done, quiet", step = "done, quiet", workflow = "done, quiet" },
  ["returns nothing"] = { "quiet", job = "done, quiet", step = "done, quiet", workflow = "done, quiet", service = "told" },
  ["returns false"] = { "quiet", job = "done, quiet", step = "done, quiet", workflow = "done, quiet", route = "told" },
  ["returns false and a reason"] = {
    "quiet", job = "retried, told", step = "done, quiet", workflow = "stuck, told", journal = "told", route = "told",
  },
  ["returns a failed response"] = {
    "quiet", job = "retried, told", step = "retried, told", workflow = "done, quiet", journal = "told", route = "told",
  },
  ["returns a failed response through pcall"] = THROUGH_PCALL,
  ["fails through pcall"] = THROUGH_PCALL,
  ["swallows a cancel"] = { "quiet", job = "retried, told", step = "done, quiet", workflow = "done, quiet", service = "told" },
  fails = { "told", job = "retried, told", step = "retried, told", workflow = "failed, told" },
  raises = { "told", job = "retried, told", step = "retried, told", workflow = "stuck, told" },
}

describe("the results of a handler", function()
  local node
  local serial = 0

  setup(function()
    local file = test.write("main.lua", ("local ROOT = %q "):format(os.getenv("PWD")) .. SCRIPT)
    node = test.start { name = "a", file = file, flags = { "--data", test.folder() .. "/data" } }
    node:wait_for("node:ready(1)")
  end)

  local function begin(name, result, url)
    serial = serial + 1
    local cell = { id = ("h%dx"):format(serial) }
    cell.env = ("{ url = %q, timeout = %s }"):format(url or "", result == "swallows a cancel" and 0.05 or nil)
    cell.address = node:eval(("probe.listen(node, %q, %q, %q, %s)"):format(name, cell.id, result, cell.env))
    node:eval("assert(node:barrier()) assert(node:flush())")
    cell.err = node:eval(("probe.ask(node, %q, %q, %q, %s)"):format(name, cell.id, cell.address or "", cell.env))
    return cell
  end

  local function outcome_of(cell)
    local fate = test.wait_until("the end of " .. cell.id, function()
      return node:eval(("probe.fate(node, %q)"):format(cell.id))
    end)
    node:eval(("probe.close(%q) assert(node:barrier()) holt.log.warn('after %s')"):format(cell.id, cell.id:upper()))
    node:wait_output("after " .. cell.id:upper())
    local is_told = cell.err ~= nil or node:output("stderr"):find(cell.id, 1, true) ~= nil
    local report = is_told and "told" or "quiet"
    return fate == "called" and report or fate .. ", " .. report
  end

  for _, name in ipairs(lists.keys(kinds)) do
    local kind = kinds[name]
    it(("have their meaning for the kind '%s'%s"):format(name, kind.server and " #server" or ""), function()
      test.expect_error("h%d+x", { optional = true }) -- Each is compared below.
      local url
      if kind.server then
        local servers = require("spec.helper." .. kind.server)
        finally(servers.stop_all)
        url = servers.start(kind.server == "mosquitto" and "allow_anonymous true" or nil).url
      end
      local cells, expected, seen = {}, {}, {}
      for _, result in ipairs(lists.keys(RESULTS)) do
        cells[result] = begin(name, result, url)
        expected[result] = RESULTS[result][name] or RESULTS[result][1]
      end
      for result, cell in pairs(cells) do
        seen[result] = outcome_of(cell)
      end
      assert.same(expected, seen)
    end)
  end
end)
