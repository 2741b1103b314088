--- holt tasks: what each task of a node's process waits for, and where.
local asking = require("holt.cli.lib.ask")
local json = require("holt.json")
local limit = require("holt.cli.lib.terminal.limit")
local show = require("holt.util.show")
local term = require("holt.cli.lib.term")

local verb = {
  name = "tasks",
  usage = "holt tasks [NODE] [options]",
  summary = "List a node's tasks with their stack traces. Each task is shown with its age and what it is waiting for. Tasks with identical "
    .. "stacks are grouped.",
  examples = {
    { "holt tasks n1", "show where the handlers of n1 are waiting, or which Lua code is not returning" },
    { "holt tasks shop7 --connect office:7001 --keys ops.keys", "inspect a node on another machine" },
  },
  flags = asking.operator_flags(
    { "all", help = "include holt's internal tasks and stack frames" },
    limit.flag("groups of tasks"),
    { "json", help = "print JSON" }
  ),
  arguments = { min = 0, max = 1, names = "NODE" },
}

local IN_C = "the process is paused, or in one long call of C, such as os.execute, io.read or a pattern on a huge string, or in a __gc; "
  .. "its stack can be read once that returns, so try a longer --timeout"

---Print one line, with control characters as their numbers.
---@param format string
local function put(format, ...)
  local function escape(character)
    return ("\\%d"):format(character:byte(-1))
  end
  local line = format:format(...):gsub("%c", escape):gsub("\194[\128-\159]", escape)
  term.print(show.line(line))
end

---@param count integer
---@return string
local function tasks_text(count)
  return count == 1 and "1 task" or ("%d tasks"):format(count)
end

---@param seconds number
---@return string
local function age_text(seconds)
  if seconds < 120 then
    return ("%.1f s"):format(seconds)
  elseif seconds < 7200 then
    return ("%.0f min"):format(seconds / 60)
  end
  return ("%.0f h"):format(seconds / 3600)
end

---@param group table
---@return string
local function handler_text(group)
  local handler = group.handler
  if not handler then
    return group.is_own and "holt's own" or "the script"
  end
  return ("%s%s at %s"):format(handler.kind, handler.name and (" '%s'"):format(handler.name) or "", handler.place)
end

---@param group table
local function print_waits(group)
  local seen, count = {}, 0
  for _, task in ipairs(group.tasks) do
    if task.waits_for and not seen[task.waits_for] then
      seen[task.waits_for], count = true, count + 1
      put("  waits for %s", task.waits_for)
    end
  end
  if count > 1 and group.count > #group.tasks then
    put("  (waits are shown only for the first %d tasks)", #group.tasks)
  end
end

---@param group table
local function print_keys(group)
  local keys = {}
  for _, task in ipairs(group.tasks) do
    if task.key then
      table.insert(keys, ("'%s'"):format(task.key))
    end
  end
  if keys[1] then
    local rest = group.count > #keys and (", and %d more"):format(group.count - #keys) or ""
    put("  for %s %s%s", group.count == 1 and "key" or "keys", table.concat(keys, ", "), rest)
  end
end

---@param word string
---@param frames table[]
local function print_frames(word, frames)
  for _, frame in ipairs(frames) do
    put("  %s %s%s", word, frame.place, frame.name and " in " .. frame.name or "")
  end
end

---@param group table
---@param with_own? boolean
local function print_group(group, with_own)
  local ages, youngest = age_text(group.oldest), age_text(group.youngest)
  if youngest ~= ages then
    ages = youngest .. " to " .. ages
  end
  put("%s, %s, %s old: %s", tasks_text(group.count), group.state, ages, handler_text(group))
  print_keys(group)
  print_waits(group)
  print_frames("at", group.stack)
  if with_own or group.is_own then
    print_frames("via", group.holt_stack)
  end
  if group.is_cut then
    put("  (the outer frames are left out)")
  end
  put("")
end

---@param answer table
---@param with_own? boolean
local function print_answer(answer, with_own)
  if answer.held then
    put("The running task has held the loop for %s: no other task runs until it waits or returns.", age_text(answer.held))
    put("")
  end
  for _, group in ipairs(answer.groups) do
    print_group(group, with_own)
  end
  local parts = { tasks_text(answer.count) .. " in all" }
  if answer.folded > 0 then
    parts[#parts + 1] = ("--all lists holt's %d internal tasks"):format(answer.folded)
  end
  if answer.unlisted > 0 then
    parts[#parts + 1] = ("%d omitted because the list is too long"):format(answer.unlisted)
  end
  put("%s", table.concat(parts, "; "))
end

---It asks nothing else first, since a node whose loop is held answers only this question.
---@param values table
---@return table answer
local function ask(values)
  values.keeps_silent = true
  local client = asking.connect(values)
  local answer, err, has_answered = client:request({ op = "node_tasks", all = values.all }, values.timeout or asking.TIMEOUT)
  client:close()
  if not err then
    return answer
  elseif has_answered then
    term.stop(asking.EXIT[err.code] or 1, "%s", tostring(err))
  end
  local is_in_c = err.code == "timeout" and not values.via
  local why = is_in_c and IN_C or asking.silence(err)
  return term.stop(asking.EXIT[err.code] or 1, "no answer: %s [%s]", why, err.code)
end

function verb.run(values, arguments)
  asking.name_node(values, arguments[1])
  asking.check_operator(values)
  local answer = ask(values)
  while values.limit and #answer.groups > values.limit do
    answer.unlisted = answer.unlisted + table.remove(answer.groups).count
  end
  if values.json then
    term.print(assert(json.encode(json.keep_lists(answer))))
  else
    print_answer(answer, values.all)
  end
  return 0
end

return verb
