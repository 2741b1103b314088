--- holt workflow: the runs of workflows, from the shell. Usage and requests come from the table of operations.
local api = require("holt.api")
local jobs = require("holt.cli.lib.terminal.jobs")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local jsonable = require("holt.util.jsonable")
local limit = require("holt.cli.lib.terminal.limit")
local objects = require("holt.cli.lib.objects")
local runs = require("holt.cli.lib.workflows.runs")
local schema = require("holt.api.schema")
local show = require("holt.util.show")
local steering = require("holt.cli.lib.workflows.steering")
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")

local print_json = verbs.print_json
local AS_OBJECT = { "json", help = "print the result as a JSON object" }
local EXITS = { done = 0, failed = 1, canceled = 1, stuck = 1, running = 4, waiting = 4 }
local LABELS = { run = "the id of the run", signal = "the name of the signal", signal_id = "--signal-id", key = "--key",
  tenant = "--tenant", priority = "--priority", delay = "--delay", at = "--at", reason = "--reason", skip = "--skip",
  key_seed = "--key-seed" }

---@param lines string[]
local function print_lines(lines)
  term.print(table.concat(lines, "\n"))
end

---@param request table
---@return string
local function run_of(request)
  return ("run '%s' of workflow '%s'"):format(jobs.text(request.run), request.name)
end

---Check the fields by the limits of their operation, and send an id of any bytes in its exact form.
---@param request table
---@return string|nil problem
local function check(request)
  local fields = api.by_method[request.method].request.properties or {}
  for name, label in pairs(LABELS) do
    local problem = request[name] and schema.problem(request[name], fields[name], label)
    if problem then
      return request[name] == "" and label .. " is empty" or (problem:gsub("'", ""))
    end
  end
  request.run, request.run_exact = request.run and show.utf8(request.run), jsonable.exact(request.run)
end

---Decode an argument. What may be damaged JSON, or an empty file, is refused: a run cannot take a value back.
---@param request table
---@param field "input"|"value"
---@param values table
---@return string|nil problem
local function read_value(request, field, values)
  local text = request[field]
  if not text or values.text or not utf8.len(text) then
    local may_be_json = text and text:find("^%W*[{[]")
    if may_be_json and not values.text then
      term.say("the %s looks like JSON but is not UTF-8, so the run gets it as a string; convert it with iconv, or give --text", field)
    end
    request[field], request[field .. "_exact"] = text and show.utf8(text), jsonable.exact(text)
    return nil
  end
  local _, err = json_reader.decode(text)
  if text == "" then
    return ("the %s is empty; leave it out, or give --text"):format(field)
  elseif err and text:find("[{[]") then
    return ("the %s is not valid JSON (%s); fix it, or give --text"):format(field, (err.message:gsub("^json: ", "")))
  end
  local value, problem = objects.value_of(text)
  if value == json.null then
    value = nil
  end
  request[field] = value
  return problem and ("the %s: %s"):format(field, problem)
end

---The output of a verb that acts on an open run.
---@param answer { is_open: boolean }
---@param values table
---@param request table
---@return integer exit
local function show_if_ended(answer, values, request)
  if values.json then
    print_json(answer)
  elseif not answer.is_open then
    term.say("%s has already ended; see its outcome with: %s", run_of(request), runs.command("workflow result", request.name, request.run))
  end
  return answer.is_open and 0 or 1
end

---With --tenant or --state, the request becomes one for a page of runs.
---@param request table
---@param values table
---@param method string
---@return string|nil problem
local function select_runs(request, values, method)
  local has_selection = values.tenant or values.state
  if has_selection and request.run then
    return "give either a RUN, or --tenant and --state"
  elseif has_selection then
    request.method, request.tenant, request.state = method, values.tenant, values.state
  end
end

---@param values table
---@return boolean
local function is_search(values)
  return (values.prefix or values.since or values.before) ~= nil
end

---@type table<string, holt.VerbText>
local texts = { pause = steering.pause, resume = steering.resume, options = steering.options }

texts.list = {
  summary = "List workflows with their open runs by state. A running run is being executed by a worker, or is ready for one. A waiting run "
    .. "is waiting for a timer, a signal, a child, a job, its key or its next attempt. A stuck run needs a retry or a cancel.",
  examples = {
    { "holt workflow list --node n1", "list all workflows" },
    { "holt workflow list booking --json --node n1 | jq .stuck", "print the number of stuck runs of one workflow" },
  },
  flags = { { "json", help = "print one JSON object per workflow" }, limit.flag("workflows") },
  show = function(answer, values)
    limit.cut(answer.workflows, values)
    if not values.json and answer.workflows[1] then
      term.print(("%8s %8s %8s  %s"):format("running", "waiting", "stuck", "workflow"))
    elseif not values.json then
      term.say("there is no workflow to list; a script declares one with node:workflow, and a client sees only those that it may read")
    end
    for _, one in ipairs(answer.workflows) do
      term.print(values.json and assert(json.encode(one)) or ("%8d %8d %8d  %s%s"):format(one.running, one.waiting, one.stuck, one.name,
        one.failing > 0 and (" (%d failing)"):format(one.failing) or ""))
    end
  end,
}

texts.runs = {
  summary = "List a workflow's open runs, or its runs in a given state. Each run is shown with its start time, state, version, id and "
    .. "error. Exits with 1 if there are no matching runs.",
  examples = {
    { "holt workflow runs booking --state stuck --node n1", "list the stuck runs and their errors" },
    { "holt workflow runs booking --state ended --tenant acme --prefix b-1 --node n1",
      "list one tenant's ended runs whose ids start with b-1" },
    { "holt workflow runs booking --state failed --json --node n1 | jq -r .id", "print the ids of the failed runs" },
  },
  flags = {
    { "state", value = "STATE", values = api.by_name.workflow_runs.request.properties.state.enum, help = "select only runs in this state" },
    steering.TENANT,
    { "prefix", value = "TEXT", help = "list only runs whose ids start with TEXT" },
    { "since", value = "TIME", help = "list only runs that ended at or after this time (RFC 3339 or Unix time)", kind = "time" },
    { "before", value = "TIME", help = "list only runs that ended before this time", kind = "time" },
    { "after", value = "CURSOR", help = "print the next page; a full page prints its cursor to standard error" },
    { "limit", key = "count", value = "N", help = "maximum number of runs to print (default: 100)", kind = "integer", min = 1 },
    { "json", help = "print one JSON object per run" },
  },
  prepare = function(request)
    request.prefix, request.prefix_exact = request.prefix and show.utf8(request.prefix), jsonable.exact(request.prefix)
  end,
  show = function(answer, values, request)
    local exit = verbs.complete_search(answer, "runs", values, request)
    if exit then
      return exit
    end
    local is_narrowed = is_search(values) or values.tenant or values.after
    if not answer.runs[1] and is_narrowed then
      term.stop(1, "workflow '%s' has no such run", request.name)
    elseif not answer.runs[1] then
      term.stop(1, "workflow '%s' has no %s", request.name, values.state and values.state .. " run"
        or "open run; --state done, failed or canceled prints the runs that have ended")
    elseif values.json then
      for _, run in ipairs(answer.runs) do
        print_json(run)
      end
    else
      print_lines(runs.list(answer.runs))
    end
    if answer.has_more then
      term.say("these are %s%d runs; --after %s prints the next ones", values.after and "" or "the first ", #answer.runs, answer.cursor)
    end
  end,
}

texts.get = {
  summary = "Show one run with its steps. The output includes what the run is waiting for, or why it is stuck. Times are in UTC. Exits "
    .. "with 1 if the run does not exist.",
  examples = {
    { "holt workflow get booking b-17 --node n1", "show the progress of the run" },
    { "holt workflow get booking b-17 --json --node n1 | jq -r .state", "extract a field with jq; JSON output does not truncate values" },
  },
  flags = { AS_OBJECT },
  prepare = check,
  show = function(run, values)
    print_lines(values.json and { assert(json.encode(run)) } or runs.describe(run))
  end,
}

texts.start = {
  summary = "Start a workflow run. RUN is the run's id: if a run with this id is open or still retained, nothing changes. An INPUT that is "
    .. "not valid JSON is passed as a string. The run waits until a worker for the workflow is available.",
  examples = {
    { "holt workflow start booking b-17 '{\"seat\": \"12A\"}' --node n1", "start a run; the id makes the command safe to retry" },
    { "holt workflow start booking b-18 \"$(cat order.json)\" --delay 60 --node n1",
      "start a run in one minute, with its input from a file" },
  },
  flags = {
    { "delay", value = "SECONDS", help = "start the run after this delay", kind = "seconds" },
    { "at", value = "SECONDS", help = "start the run at this Unix time", kind = "seconds" },
    { "key", value = "KEY", help = "ordering key: runs with the same key execute one at a time, in order" },
    { "key-seed", value = "TEXT", help = "derive the run's idempotency keys from this text, such as an invoice number" },
    { "priority", value = "N", help = "priority from -100 to 100; higher goes first (default: 0)" },
    { "tenant", value = "NAME", help = "tenant for fair scheduling: within a priority, tenants take turns" },
    { "text", help = "treat the input as a string, even if it is valid JSON" },
    AS_OBJECT,
  },
  prepare = function(request, values)
    request.priority = tonumber(values.priority or "") or values.priority
    return values.at and values.delay and "give only one of --at and --delay" or read_value(request, "input", values) or check(request)
  end,
  show = function(answer, values, request)
    if values.json then
      print_json(answer)
    elseif not answer.is_new then
      term.note("%s exists, so nothing was started; a new run needs another id", run_of(request))
    elseif answer.is_first then
      term.note("no node has declared the workflow '%s' yet, so the run waits; if the name is wrong, remove it with: holt destroy "
        .. "workflow.%s.runs; holt destroy workflow.%s.jobs", request.name, request.name, request.name)
    end
  end,
}

texts.signal = {
  summary = "Send a signal to a run. The signal stays in the run's inbox until a wait consumes it. A VALUE that is not valid JSON is sent "
    .. "as a string. Exits with 1 if the run has ended or does not exist.",
  examples = { { "holt workflow signal booking b-17 approved '{\"by\": \"ada\"}' --node n1",
    "send the signal approved; w:wait in the run returns its name and value" } },
  flags = {
    { "signal-id", value = "ID", help = "deduplication id: a second signal with this id is dropped, so a retry is safe" },
    { "text", help = "treat the value as a string, even if it is valid JSON" },
    AS_OBJECT,
  },
  prepare = function(request, values)
    return read_value(request, "value", values) or check(request)
  end,
  show = show_if_ended,
}

texts.cancel = {
  summary = "Cancel a run. The run executes its compensations (undos) and then ends. Exits with 1 if the run has already ended or does not "
    .. "exist. With --tenant or --state instead of RUN, the command cancels all matching runs and prints how many.",
  examples = {
    { "holt workflow cancel booking b-17 --reason 'the customer asked' --node n1", "cancel the run; a worker executes its compensations" },
    { "holt workflow cancel booking b-17 --force --node n1", "end a run whose compensations cannot succeed" },
    { "holt workflow cancel booking --tenant acme --node n1", "cancel all open runs of a tenant" },
  },
  flags = {
    steering.TENANT,
    { "state", value = "STATE", values = api.by_name.workflow_cancel_page.request.properties.state.enum,
      help = "select only runs in this state" },
    { "reason", value = "TEXT", help = "reason for canceling, which becomes the run's error" },
    { "force", help = "end the run immediately, without compensation; its children and jobs keep running" },
    AS_OBJECT,
  },
  prepare = function(request, values)
    if not (request.run or values.tenant or values.state) then
      return "give a RUN, --tenant or --state; --state open cancels all runs"
    end
    return select_runs(request, values, "workflow_cancel_page") or check(request)
  end,
  show = function(answer, values, request)
    return (request.run and show_if_ended or steering.show_count)(answer, values, request)
  end,
}

texts.retry = {
  summary = "Retry stuck runs. The command prints how many runs it retried. With RUN, it retries only that run, and exits with 1 if the "
    .. "run is not stuck.",
  examples = {
    { "holt workflow retry booking --node n1", "retry all stuck runs after you have fixed the cause" },
    { "holt workflow retry booking b-17 --node n1", "retry only one of them" },
    { "holt workflow retry booking --skip tax --node n1",
      "retry the runs that recorded the step tax, which the code no longer has after a rollback" },
  },
  flags = {
    steering.TENANT,
    { "state", value = "STATE", values = api.by_name.workflow_retry_page.request.properties.state.enum,
      help = "select runs by state; with failing, runs that are waiting for their next attempt are retried immediately" },
    { "skip", value = "NAME", help = "skip this record: a step that the code no longer has, or a stuck wait, which times out" },
    AS_OBJECT,
  },
  prepare = function(request, values)
    request.skip = values.skip
    if request.run then
      request.method = "workflow_retry"
    elseif values.skip then
      request.method = "workflow_retry_page"
    end
    return select_runs(request, values, "workflow_retry_page") or check(request)
  end,
  show = steering.show_count,
}

texts.rerun = {
  summary = "Run an ended run again from the start, with the same input. Its steps get new idempotency keys, so their side effects happen "
    .. "again. Exits with 1 if the run is still open or does not exist.",
  examples = { { "holt workflow rerun booking b-17 --node n1", "rerun it after you have fixed the cause of its failure" } },
  flags = { AS_OBJECT },
  prepare = check,
  show = function(answer, values, request)
    if values.json then
      print_json(answer)
    elseif not answer.is_new then
      term.say("%s is open, so nothing was started; inspect it with: %s",
        run_of(request), runs.command("workflow get", request.name, request.run))
    end
    return answer.is_new and 0 or 1
  end,
}

texts.delete = {
  summary = "Delete an ended run. Its children are deleted too, as are the results, dead letters and archive jobs that it left in queues. "
    .. "Exits with 1 if the run, a child or a job is still open, or if the run does not exist.",
  examples = { { "holt workflow delete booking b-17 --node n1", "delete the run, so that its id can be reused" } },
  flags = { AS_OBJECT },
  prepare = check,
  show = function(answer, values, request)
    if values.json then
      print_json(answer)
    elseif not answer.was_kept then
      term.say("there is no %s; any leftover data of such a run was deleted", run_of(request))
    end
    return answer.was_kept and 0 or 1
  end,
}

texts.result = {
  summary = "Print a run's result as JSON. Exits with 1 if the run has failed or is canceled, stuck or unknown, and with 4 if it is still "
    .. "in progress.",
  examples = {
    { "holt workflow result booking b-17 --wait 60 --node n1", "wait up to 60 seconds for the run to end" },
    { "holt workflow result booking b-17 --json --node n1 | jq -r .state",
      "print the run's state: done, failed, canceled, stuck, running or waiting" },
  },
  flags = { { "wait", value = "SECONDS", help = "how long to wait for the run to end (default: 0)", kind = "seconds" }, AS_OBJECT },
  prepare = check,
  show = function(found, values, request)
    local run, why = run_of(request), jobs.text(found.error or "no reason was given")
    if values.json then
      print_json(found)
    elseif EXITS[found.state] == 4 then
      term.say("%s has not ended%s; see why: %s", run, (values.wait or 0) > 0 and (" within %g s"):format(values.wait)
        or "; --wait SECONDS waits for it", runs.command("workflow get", request.name, request.run))
    elseif found.state == "stuck" then
      term.say("%s is stuck: %s; %s", run, why, runs.remedy(request.name, request.run, found.error))
    elseif found.state ~= "done" then
      term.say("%s %s%s", run, found.state == "failed" and "has failed" or "was canceled", why ~= "it was canceled" and ": " .. why or "")
    elseif found.result ~= nil then
      print_json(found.result)
    end
    return EXITS[found.state]
  end,
}

local verb = {
  name = "workflow",
  usage = "holt workflow COMMAND [WORKFLOW] [RUN] [options]",
  summary = "Inspect and manage workflow runs.",
  examples = {
    { "holt workflow list --node n1", "count the running, waiting and stuck runs of each workflow" },
    { "holt workflow start booking b-17 '{\"seat\": \"12A\"}' --node n1", "start a run with the id b-17" },
    { "holt workflow get booking b-17 --node n1", "show the run's steps, and what it is waiting for" },
    { "holt workflow signal booking b-17 approved --node n1", "send the signal approved to the run" },
    { "holt workflow runs booking --state stuck --node n1", "list the runs that need holt workflow retry or cancel" },
  },
  flags = {},
  arguments = { min = 0, max = 1000, names = "COMMAND" },
  verbs = { "list", "runs", "get", "start", "signal", "cancel", "retry", "result", "rerun", "delete", "pause", "resume", "options",
    "check" },
}

---@param word string
---@return holt.Verb
function verb.inner(word)
  if word == "check" then
    return (require("holt.cli.lib.workflows.check"))
  end
  return verbs.new("workflow " .. word, texts[word])
end

---@param _ table
---@param arguments string[]
---@return integer exit
function verb.run(_, arguments)
  return verbs.refuse("workflow", arguments[1], verb.verbs)
end

return verb
