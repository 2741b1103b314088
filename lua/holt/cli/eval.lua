--- holt eval CODE: run a line of Lua inside a running node.
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local json = require("holt.json")
local sessions = require("holt.cli.lib.ask.session")
local term = require("holt.cli.lib.term")

local WIDTH = 100
local GRACE = 1 -- seconds until a node has canceled what took too long

local node_flag, control_flag = table.unpack(asking.flags())

local verb = {
  name = "eval",
  usage = "holt eval CODE [options]",
  summary = "Run Lua code inside a running node and print the result. The code has all of the node's permissions, and can use `node` and "
    .. "the script's globals. Both its output and its return values are printed. Exits with 1 if it returns nil and a string.",
  examples = {
    { "holt eval 'node:leader()' --node n1", "print the value of an expression" },
    { "holt eval 'node:status().stats' --json", "print the value as JSON" },
    { "holt eval 'for key, value in node:map(\"stock\"):pairs() do print(key, value) end'", "run statements" },
  },
  flags = {
    node_flag,
    control_flag,
    asking.CLUSTER,
    { "timeout", value = "SECONDS", help = "cancel the code after this long (default: no timeout)", kind = "seconds" },
    { "json", help = "print the values as JSON; the code's own output goes to standard error" },
  },
  arguments = { min = 1, max = 1, names = "CODE" },
}

local function tell_failure(item)
  local failed = item.failed
  term.say("%s%s", failed.message, failed.code ~= "script_error" and (" [%s]"):format(failed.code) or "")
  if item.place then
    term.put_stderr("error", "  " .. item.place:gsub("\n", "\n  ") .. "\n")
  end
  return asking.EXIT[failed.code] or 1
end

-- One item of the session; the exit code with the last.
local function take(item, values)
  if item.type == "print" and values.json then
    io.stderr:write(term.safe(2, item.text), "\n")
  elseif item.type == "print" then
    term.print(item.text)
  elseif item.type == "missed" then
    term.say("%d lines are missing here: too much was printed at once", item.count)
  elseif item.type == "done" and item.failed then
    return tell_failure(item)
  elseif item.type == "done" then
    for _, line in ipairs(item.lines or {}) do
      term.print(line)
    end
    for _, value in ipairs(item.values or {}) do
      term.print(assert(json.encode(value)))
    end
    if item.reason then
      term.say("the code returned an error: %s", item.reason)
      return 1
    end
    return 0
  end
end

---Run code in a session, print what comes, and return the exit code.
---@param session holt.CliSession
---@param values { json?: boolean, timeout?: number }
---@param code string
---@param chunk string Its name in messages.
---@return integer
function verb.once(session, values, code, chunk)
  local form = { is_json = values.json, is_plain = true, width = WIDTH }
  local ok, err = session:ask("run", { code = code, chunk = chunk, form = form })
  if not ok then
    return tell_failure({ failed = err })
  end
  local is_late, is_busy = false, false
  local timer = values.timeout and core.go(function()
    core.sleep(values.timeout)
    is_late = true
    local _, problem = session:ask("cancel", nil, GRACE)
    is_busy = problem ~= nil and problem.code == "timeout"
    if is_busy then
      session:close() -- which cancels it as soon as the node looks
    end
  end)
  local exit
  exit, err = session:follow(function(item)
    if is_late and item.failed and item.failed.code == "canceled" then
      item.failed = { code = "timeout", message = ("canceled after %g s"):format(values.timeout) }
    end
    return take(item, values)
  end)
  if timer then
    timer:cancel()
  end
  if not exit and is_busy then
    term.stop(asking.EXIT.unknown, "not canceled yet: the node is busy or paused [timeout]")
  end
  return exit or term.stop(asking.EXIT.unknown, "no answer: %s [%s]", err.message, err.code)
end

function verb.run(values, arguments)
  local client = asking.connect(values)
  local err = values.timeout and select(2, asking.answers(client, values.timeout))
  if err then
    client:close()
    term.stop(asking.EXIT[err.code] or 1, "no answer: %s [%s]", asking.silence(err), err.code)
  end
  local session <close> = sessions.new(client)
  return verb.once(session, values, arguments[1], "eval")
end

return verb
