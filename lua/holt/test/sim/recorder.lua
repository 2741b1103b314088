--- Within a node: reports the calls on the shared objects of `s:history`, and their answers.
-- @module holt.test.sim.recorder
local core = require("holt.core")
local errors = require("holt.errors")
local parcel = require("holt.test.sim.parcel")
local tables = require("holt.util.tables")

local M = {}

local KEYED = "get set insert update_if remove remove_if"
local KINDS = { -- the methods that are recorded, and those that the checkers do not know
  map = { KEYED, "set_all insert_all remove_all clear import touch" },
  record = { KEYED, "set_all insert_all update_all_if clear import" },
  queue = { "push pop", "clear import cancel retry attach" },
}
local OPTIONS_AT = { get = 2, remove = 2, set = 3, insert = 3, update_if = 4 }
local CONFLICT = errors.new("contended", "the body runs again")

local histories, tell
local names, count = setmetatable({}, { __mode = "k" }), 0
local openers = {} -- of the recorded queues, by name

local function next_id()
  count = count + 1
  return count
end

-- An item as it comes out of the queue: a codec may change it.
local function as_stored(handle, item)
  local bytes = item ~= nil and core.object_encode(handle[1], item)
  local ok, decoded = false, nil
  if bytes then
    ok, decoded = core.object_decode(handle[1], bytes)
  end
  if ok then
    return decoded
  end
  return item
end

-- --- Keys and items -----------------------------------------------------------------------------------------------

local function answered(name, id, ...)
  tell("answered", name, id, core.now(), ...)
  return ...
end

local function omits_old(handle, method, options)
  if method ~= "set" and method ~= "remove" then
    return false
  elseif options.with_old == nil then
    return handle.omits_old
  end
  return options.with_old == false
end

local function without_old(done, found, ...)
  if done == nil then
    return nil, found
  elseif select("#", ...) > 0 then
    return done, nil, ...
  end
  return done
end

---The option of a write that lets its entry expire, which the checkers do not know.
---@param options table
---@return "ttl"|"lease"|nil
local function expiry_option(options)
  if options.ttl and options.ttl ~= 0 then
    return "ttl"
  end
  return options.lease and "lease" or nil
end

local function record(handle, name, method)
  local own = handle[method]
  handle[method] = own and function(self, ...)
    local options = OPTIONS_AT[method] and select(OPTIONS_AT[method], ...)
    options = type(options) == "table" and options or {}
    if method == "get" and not options.linearizable and histories[name].reads ~= "all" then
      return own(self, ...)
    elseif expiry_option(options) then
      tell("unrecordable", name, expiry_option(options))
    end
    local id, arguments = next_id(), table.pack(...)
    for i = 1, method == "push" and arguments.n or 0 do
      arguments[i] = as_stored(handle, arguments[i])
    end
    tell("called", name, id, core.now(), method, table.unpack(arguments, 1, arguments.n))
    if omits_old(handle, method, options) then -- The checker needs the old value, although the script does not.
      arguments[OPTIONS_AT[method]] = tables.merged(options, { with_old = true })
      return without_old(answered(name, id, own(self, table.unpack(arguments, 1, OPTIONS_AT[method]))))
    end
    return answered(name, id, own(self, ...))
  end
end

-- A canceled pop, or one that has failed with `unknown`, leaves its item to the node's next pop.
local function watch_kept_items()
  local returns = require("holt.jobs.returns")
  local take_item = returns.take_item
  function returns.take_item(queue, timeout)
    local is_taken, item = take_item(queue, timeout)
    if is_taken and names[queue] then
      tell("kept", names[queue], item)
    end
    return is_taken, item
  end
end

local function refuse(handle, name, method)
  local own = handle[method]
  handle[method] = own and function(...)
    tell("unrecordable", name, method)
    return own(...)
  end
end

-- --- Jobs ---------------------------------------------------------------------------------------------------------

local function job_answered(name, id, ...)
  tell("job", name, "answered", id, core.now(), ...)
  return ...
end

local function id_of(options)
  return type(options) == "table" and options.id or nil
end

local function record_puts(queue, name)
  local put = queue.put
  function queue.put(self, item, options)
    local id = next_id()
    tell("job", name, "put", id, as_stored(queue, item), id_of(options))
    return job_answered(name, id, put(self, item, options))
  end
end

local on_job = {}

function on_job.ack(name, own, job, ...)
  local id = next_id()
  tell("job", name, "ack", id, core.now(), job.number, job.fence)
  return job_answered(name, id, own(job, ...))
end

on_job.ack_when_room = on_job.ack

function on_job.nack(name, own, job, ...)
  tell("job", name, "released", core.now(), job.number, job.fence)
  return own(job, ...)
end

on_job.give_back, on_job.snooze = on_job.nack, on_job.nack

function on_job.fail(name, own, job, ...)
  tell("job", name, "released", core.now(), job.number, job.fence, true)
  return own(job, ...)
end

function on_job.extend(name, own, job, seconds, ...)
  if type(seconds) == "number" and core.now() + seconds < job.ends then
    tell("job", name, "extended", job.number, job.fence, core.now() + seconds)
  end
  local ok, err = own(job, seconds, ...)
  tell("job", name, "extended", job.number, job.fence, job.ends)
  return ok, err
end

local function watch_job_methods(owner)
  for method, watcher in pairs(on_job) do
    local own = owner[method]
    owner[method] = own and function(job, ...)
      local name = type(job) == "table" and names[job.queue]
      if name then
        return watcher(name, own, job, ...)
      end
      return own(job, ...)
    end
  end
end

-- A worker's acknowledgement may share its command with the next reserve.
local function watch_shared_acks(jobs)
  local ack_args, finished, open = jobs.ack_args, jobs.finished, setmetatable({}, { __mode = "k" })
  function jobs.ack_args(job, ...)
    if names[job.queue] then
      open[job] = next_id()
      tell("job", names[job.queue], "ack", open[job], core.now(), job.number, job.fence)
    end
    return ack_args(job, ...)
  end
  function jobs.finished(job, ...)
    local id = open[job]
    open[job] = nil
    if id then
      return job_answered(names[job.queue], id, finished(job, ...))
    end
    return finished(job, ...)
  end
end

-- The loop renews a lease without Lua: tell how far it has come when the renewal stops.
local function watch_renewals()
  local new = core.renewal
  function core.renewal(...)
    local own, job = new(...), nil
    local function tell_extended()
      if job then
        tell("job", names[job.queue], "extended", job.number, job.fence, job.ends)
      end
      job = nil
    end
    return {
      start = function(_, holder, ...)
        tell_extended()
        job = names[holder.queue or false] and holder
        own:start(holder, ...)
      end,
      start_entry = function(_, ...)
        own:start_entry(...)
      end,
      set_deadline = function(_, time)
        own:set_deadline(time)
      end,
      is_replaced = function()
        return own:is_replaced()
      end,
      stop = function()
        tell_extended()
        return own:stop()
      end,
    }
  end
end

local function watch_replies()
  local puts = require("holt.jobs.put")
  local check = puts.check
  function puts.check(...)
    local replies = check(...)
    if replies and histories[replies.name] then
      tell("job", replies.name, "replied")
    end
    return replies
  end
end

-- Every lease, of `reserve` and of `work`, passes through core.reserve_answer.
local function watch_leases()
  local jobs = require("holt.jobs.job")
  local reserve_answer, class = core.reserve_answer, nil
  watch_job_methods(jobs)
  watch_shared_acks(jobs)
  watch_renewals()
  watch_replies()
  local function leased(queue, job, asked)
    if not class then
      class = getmetatable(job)
      watch_job_methods(class)
    end
    if names[queue] then
      tell("job", names[queue], "leased", core.now(), { number = job.number, fence = job.fence, body = job.body, asked = asked,
        ends = job.ends, is_letter = job.from ~= nil, is_last = queue.policy.attempts > 0 and job.attempts >= queue.policy.attempts })
    end
    if histories[job.from] then
      tell("job", job.from, "buried_one", job.number, job.body)
    end
  end
  function core.reserve_answer(box, bytes, job_class, queue, visibility, asked, finished, ...)
    local answer, successor = reserve_answer(box, bytes, job_class, queue, visibility, asked, finished, ...)
    for _, job in ipairs(answer or { successor }) do
      leased(queue, job, asked)
    end
    if successor then
      jobs.finished(finished, true)
    end
    return answer, successor
  end
end

-- `retry` puts dead letters into their queues once more.
local function watch_retry(queue)
  local retry = queue.retry
  function queue.retry(...)
    for name in pairs(histories) do
      tell("job", name, "retried")
    end
    return retry(...)
  end
end

---What a queue holds, with its dead letters; nil if this node cannot tell.
---@param name string
---@return { number?: integer, body: any }[]|nil
function M.list_jobs(name)
  local list = {}
  return openers[name] and pcall(function()
    local queue = openers[name]()
    for job in queue:jobs { linearizable = true, timeout = 5 } do
      list[#list + 1] = { number = job.number, body = job.body }
    end
    for letter in queue:jobs { state = "dead", stale = true } do
      list[#list + 1] = { body = letter.body }
    end
  end) and list or nil
end

-- --- Transactions -------------------------------------------------------------------------------------------------

-- Each gets a function that notes a step, the first two results of the method, and its arguments.
local STEPS = {
  get = function(note, value, _, _, key) note("read", key, value) end,
  entry = function(note, entry, _, _, key) note("read", key, entry and entry.value) end,
  set = function(note, _, _, _, key, value) note("write", key, value) end,
  pop = function(note, item) note("pop", item) end,
  put = function(note, _, _, queue, item, options) note("put", as_stored(queue, item), id_of(options)) end,
  ack = function(note, _, _, job) note("ack", job.number, job.fence) end,
}

function STEPS.get_all(note, values, _, _, keys)
  for _, key in ipairs(keys) do
    note("read", key, values[key])
  end
end

-- These may shorten a lease, whether the transaction commits or not.
function STEPS.nack(_, _, _, job)
  tell("job", names[job.queue], "released", core.now(), job.number, job.fence)
end

STEPS.snooze = STEPS.nack

function STEPS.fail(_, _, _, job)
  tell("job", names[job.queue], "released", core.now(), job.number, job.fence, true)
end

function STEPS.extend(_, _, _, job)
  tell("job", names[job.queue], "extended", job.number, job.fence, job.ends)
end

function STEPS.insert(note, is_done, found, _, key, value)
  note("read", key, found)
  return is_done and note("write", key, value)
end

function STEPS.remove(note, is_done, found, _, key)
  note("read", key, found)
  return is_done and note("write", key, nil)
end

function STEPS.push(note, _, _, queue, ...)
  for i = 1, select("#", ...) do
    note("push", as_stored(queue, (select(i, ...))))
  end
end

-- A step is a parcel at once, since the body may change a table that it has read.
local function watch_draft(t, steps)
  return setmetatable({}, { __newindex = t, __index = function(_, method)
    if type(t[method]) ~= "function" then
      return t[method]
    end
    return function(_, subject, ...)
      local name = names[type(subject) == "table" and rawget(subject, "queue") or subject]
      local options = (method == "set" or method == "insert") and select(3, ...)
      options = type(options) == "table" and options or {}
      if name and (method == "clear" or method == "cancel") then
        tell("unrecordable", name, method)
      elseif name and expiry_option(options) then
        tell("unrecordable", name, expiry_option(options))
      end
      if not (name and STEPS[method]) then
        return t[method](t, subject, ...)
      end
      local results = table.pack(t[method](t, subject, ...))
      STEPS[method](function(...) steps[#steps + 1] = parcel.to_spec(name, ...) end, results[1], results[2], subject, ...)
      return table.unpack(results, 1, results.n)
    end
  end })
end

local steps_of = setmetatable({}, { __mode = "k" }) -- by the draft that a body gets

-- `w:job` puts its job by a function of its own, and not by a method of the draft.
local function watch_owned_puts()
  local jobs = require("holt.jobs.txn")
  local put_owned = jobs.put_owned
  function jobs.put_owned(t, queue, item, options, ...)
    put_owned(t, queue, item, options, ...)
    if names[queue] and steps_of[t] then
      table.insert(steps_of[t], parcel.to_spec(names[queue], "put", as_stored(queue, item), id_of(options)))
    end
  end
end

local function record_txn(own, node, body, options)
  local id = next_id()
  local function report(verb, detail, ...)
    tell("txn", verb, id, detail, ...)
    return ...
  end
  report("begun", core.now())
  local draft
  local results = table.pack(own(node, type(body) ~= "function" and body or function(t)
    local steps = {}
    draft, t._wrapped = t, body
    report("ended", core.now(), nil, CONFLICT)
    local watched = watch_draft(t, steps)
    steps_of[watched] = steps
    local returned = table.pack(body(watched))
    report("drafted", steps)
    return table.unpack(returned, 1, returned.n)
  end, options))
  report("ended", core.now(), results[1], not results[1] and (draft and draft.abortion and CONFLICT or results[2]) or nil)
  return table.unpack(results, 1, results.n)
end

-- --- Handles ------------------------------------------------------------------------------------------------------

local is_watched = setmetatable({}, { __mode = "k" })

local function watch(handle, kind, name, given)
  if not handle or is_watched[handle] then
    return handle
  end
  is_watched[handle] = true
  if not histories[name] then
    return kind == "queue" and watch_retry(handle) or handle
  end
  names[handle] = name
  tell("opened", name, core.now(), kind ~= "queue" and given and given.initial or nil)
  if given and (given.ttl or kind == "queue" and given.initial) then
    tell("unrecordable", name, given.ttl and "ttl" or "initial")
  end
  for i, wrap in ipairs { record, refuse } do
    for method in KINDS[kind][i]:gmatch("%S+") do
      wrap(handle, name, method)
    end
  end
  return kind == "queue" and record_puts(handle, name) or handle
end

---@param recorded table<string, { reads: string }> By the name of the object.
---@param to_spec fun(kind: string, ...: any)
function M.start(recorded, to_spec)
  histories, tell = recorded, to_spec
  watch_kept_items()
  watch_leases()
  watch_owned_puts()
  local nodes = require("holt.node")
  local on_new = nodes.on_new
  function nodes.on_new(node)
    local class = getmetatable(node)
    for kind in pairs(KINDS) do
      node[kind] = function(self, name, given)
        if kind == "queue" and histories[name] then
          openers[name] = function() return class.queue(self, name, given) end
        end
        return watch(class[kind](self, name, given), kind, name, given)
      end
    end
    function node:txn(body, options)
      return record_txn(class.txn, self, body, options)
    end
    on_new(node)
  end
end

return M
