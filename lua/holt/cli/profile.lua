--- holt profile: where a running node's Lua spends its time, or what holds its memory.
local asking = require("holt.cli.lib.ask")
local json = require("holt.json")
local sizes = require("holt.util.sizes")
local stacks = require("holt.profile.stacks")
local term = require("holt.cli.lib.term")

local SECONDS, SECONDS_MAX = 5, 86400
local ROWS = 20

local verb = {
  name = "profile",
  usage = "holt profile [NODE] [options]",
  summary = "Profile the CPU time or memory of a node's Lua code. The node keeps running while it is profiled.",
  examples = {
    { "holt profile n1", "show the hottest functions, with file and line" },
    { "holt profile n1 --seconds 30 --output n1.folded", "sample for 30 seconds, and also write folded stacks for speedscope" },
    { "holt profile n1 --memory", "show the variables that retain the most memory" },
  },
  flags = asking.operator_flags(
    { "seconds", value = "SECONDS", kind = "seconds", help = ("how long to sample (default: %d)"):format(SECONDS) },
    { "output", "o", value = "FILE", help = "write folded stacks to this file" },
    { "memory", help = "show what retains memory in the Lua heap" },
    { "limit", value = "N", kind = "integer", min = 1, help = ("maximum number of rows to print (default: %d)"):format(ROWS) },
    { "json", help = "print the profile as JSON" }),
  arguments = { min = 0, max = 1, names = "NODE" },
}

local function ask(client, values, request)
  request.op, request.memory = "node_profile", values.memory
  local answer, err, has_answered = client:request(request, values.timeout and values.timeout + 1 or 3 * asking.TIMEOUT)
  if answer then
    return answer
  end
  client:close()
  if not has_answered then
    local hint = err.code == "timeout" and "; holt tasks shows what it runs, and --timeout waits longer" or ""
    term.stop(asking.exit_of(err), "no answer: %s%s [%s]", asking.silence(err), hint, err.code)
  end
  return term.stop(asking.exit_of(err), "%s", tostring(err))
end

local function measure(client, values)
  local run = ask(client, values, { action = "start", seconds = values.seconds or SECONDS }).run
  local result
  repeat
    result = ask(client, values, { action = "read", run = run }).result
  until result
  client:close()
  return result
end

local function write(path, mode, text)
  local file, problem = io.open(path, mode)
  if file then
    local _, unwritten = file:write(text)
    local _, unclosed = file:close()
    problem = unwritten or unclosed
  end
  if problem then
    term.stop(1, "profile: cannot write the file of --output: %s", problem)
  end
end

local function first_rows(rows, values)
  return table.move(rows, 1, math.min(#rows, values.limit or ROWS), 1, json.array())
end

local function print_time(profile)
  local share = math.min(1, profile.samples * profile.interval / profile.seconds)
  term.print(("%d samples in %.1f s: Lua ran %.0f%% of the time"):format(profile.samples, profile.seconds, 100 * share))
  if profile.samples > 0 then
    term.print("  SELF   TOTAL  FUNCTION")
  end
  for _, row in ipairs(profile.functions) do
    local own, total = 100 * row.self / profile.samples, 100 * row.total / profile.samples
    local line = row.line and (", hottest line %d"):format(row.line) or ""
    term.print(stacks.printable(("%5.1f%%  %5.1f%%  %s (%s)%s"):format(own, total, row.name, row.place, line)))
  end
end

local function print_memory(profile)
  term.print(("Lua's heap has %s; variables hold about %s"):format(sizes.text(profile.heap), sizes.text(profile.reached)))
  term.print("      SIZE  PATH")
  for _, row in ipairs(profile.paths) do
    local largest = row.largest and (" (%s in %s)"):format(sizes.text(row.largest.bytes), row.largest.field) or ""
    term.print(stacks.printable(("%10s  %s%s"):format(sizes.text(row.bytes), row.path, largest)))
  end
  if profile.is_partial then
    term.note("some data changed too fast or is nested too deeply to be counted exactly")
  end
end

local function check(values)
  local seconds = values.seconds or SECONDS
  if values.memory and (values.seconds or values.output) then
    term.stop(2, "profile: --seconds and --output are for a CPU profile; leave them out with --memory")
  elseif seconds < 0.01 or seconds > SECONDS_MAX then
    term.stop(2, "profile: --seconds must be between 0.01 and %d", SECONDS_MAX)
  end
  asking.check_operator(values)
end

function verb.run(values, arguments)
  asking.name_node(values, arguments[1])
  check(values)
  local client = asking.connect(values)
  if values.output then
    write(values.output, "a", "") -- A wrong path fails before the wait.
  end
  local profile = measure(client, values)
  if values.memory then
    profile.paths = first_rows(profile.paths, values)
  else
    local functions, samples, folded = stacks.summarize(profile.stacks)
    profile.functions, profile.samples, profile.stacks = first_rows(functions, values), samples, nil
    if values.output then
      write(values.output, "w", folded)
    end
  end
  if values.json then
    term.print(assert(json.encode(profile)))
  elseif values.memory then
    print_memory(profile)
  else
    print_time(profile)
  end
  return 0
end

return verb
