--- holt journal at a terminal: a prompt for Lua, in which entries appear as they arrive.
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local open = require("holt.cli.journal.open")
local prompt = require("holt.cli.lib.terminal.prompt")
local show = require("holt.util.show")
local term = require("holt.cli.lib.term")

local M = {}

local PROMPT, MORE = "> ", ">> "
local CUT_SECONDS = 0.5 -- Ctrl-C hit more than once means what ran, not the prompt that follows
local LOG_METHODS = { "emit(", "on(", "once(", "off(", "read {", "get(", "heads()", "stats()", "verify()", "cursor(", "events:on(", "id" }
local NODE_METHODS = { "connect(", "listen(", "peers()", "status()", "events:on(" }

--- What is printed ---------------------------------------------------------------------------------------------------

local function watch(log, values, state)
  local reader = log:read({ cursor = values.cursor, from = "now", follow = true })
  core.go(function()
    for _, entry, problem in open.entries(reader) do
      state.say(problem and open.problem_text(problem)
        or ("%s%s %s"):format(entry.name, entry.key and " key " .. show.text(entry.key) or "", show.text(entry.payload)))
    end
  end)
end

--- What is run -------------------------------------------------------------------------------------------------------

local function environment(log, state)
  local env = { log = log, node = log.node, holt = require("holt") }
  function env.emit(name, message, opts)
    local ok, hash, err = pcall(log.emit, log, name, message, opts)
    if not ok then
      error(type(hash) == "string" and hash:gsub("^[^:%s]+:%d+: ", ""):gsub("^log:emit", "emit") or hash, 2) -- at the line that was typed
    elseif not hash and state.task then
      state.failures[#state.failures + 1] = err -- results are not shown, and this one should be, unless it is raised
    elseif not hash then
      state.say(tostring(err))
    end
    return hash, err
  end
  function env.print(...)
    local parts = table.pack(...)
    for i = 1, parts.n do
      parts[i] = tostring(parts[i])
    end
    state.say(table.concat(parts, "\t"))
  end
  return setmetatable(env, { __index = _G })
end

local function words(log)
  local list = lists.joined({ 'emit("', "log", "node", "print(", "holt", "holt.sleep(" }, log.codecs:names())
  for _, name in ipairs(LOG_METHODS) do
    list[#list + 1] = "log:" .. name
  end
  for _, name in ipairs(NODE_METHODS) do
    list[#list + 1] = "node:" .. name
  end
  table.sort(list)
  return list
end

-- Run it in a task of its own, which Ctrl-C cancels.
local function run_task(chunk, state)
  local results
  state.failures, state.is_canceled = {}, false
  state.task = core.go_quiet(function()
    results = table.pack(xpcall(chunk, function(raised)
      return errors.is(raised) and raised or tostring(raised)
    end))
  end)
  state.task:join()
  state.task = nil
  return results or { false, errors.new("canceled", "interrupted") }
end

local function say_failures(results, state)
  for _, err in ipairs(state.failures) do
    if results[1] or not rawequal(err, results[2]) then
      state.say(tostring(err))
    end
  end
end

local function run_chunk(chunk, is_expression, state)
  local results = run_task(chunk, state)
  say_failures(results, state)
  if not results[1] and errors.is(results[2]) and results[2].code == "canceled" then
    state.say("interrupted")
    state.cut_at, state.is_owed = core.now(), not state.is_canceled -- what held the loop: Ctrl-C is told only now
  elseif not results[1] then
    state.say(tostring(results[2]))
  elseif is_expression then
    local shown = {}
    for i = 2, math.max(results.n, 2) do
      shown[#shown + 1] = show.text(results[i])
    end
    state.say(table.concat(shown, "\t"))
  end
end

local function run_text(text, state)
  local expression = text:match("^%s*=(.*)$")
  local chunk, problem = load(expression and "return " .. expression or text, "=prompt", "t", state.env)
  if chunk then
    run_chunk(chunk, expression ~= nil, state)
  else
    state.say(problem)
  end
end

-- Ctrl-C ends what runs. True also when it meant that, and comes late.
local function interrupt(state)
  local is_late = state.cut_at and core.now() - state.cut_at < CUT_SECONDS
  if is_late and (state.is_owed or not state.task) then
    state.is_owed = false
    return true
  elseif state.task then
    state.is_canceled = true
    state.task:cancel()
    return true
  end
  return false
end

---Run until the end of the input; returns the exit code.
---@param log holt.Log
---@param values table
---@param leave function What a signal does.
---@return integer
function M.run(log, values, leave)
  local state = {}
  local at_prompt = prompt.new({
    prompt = PROMPT,
    more = MORE,
    history = values.db and values.db .. "/prompt_history" or nil,
    leave = leave,
    run = function(text)
      run_text(text, state)
    end,
    interrupt = function()
      return interrupt(state)
    end,
  })
  function state.say(text)
    at_prompt:say(text)
  end
  at_prompt:words(words(log))
  state.env = environment(log, state)
  local _ <close> = defer(function()
    at_prompt:close()
    term.say = state.was_say
  end)
  state.was_say = term.say
  term.say = function(format, ...) -- luacheck: ignore 122
    state.say("holt: " .. format:format(...))
  end
  log.events:on("closed", function()
    state.say("the journal is closed")
    at_prompt:close()
  end)
  watch(log, values, state)
  open.connect(log, values)
  at_prompt:run()
  return 0
end

return M
