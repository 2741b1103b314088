--- The `t` of a generated script: it numbers the tokens, and prints a note of what happens to each. judge.lua reads the notes.
-- A reload keeps this module, and with it all that it can reach. So it holds no channel, job or lock.
local core = require("holt.core")
local defer = require("holt.util.defer")
local holt = require("holt")

local M = {}

---The `holt.now()` at which the work begins. The cluster has formed by then.
M.BEGIN = 5
---A token divided by this is the number of its place.
M.PER_PLACE = 1000000
---The number of feeders and takers that have not ended.
M.running = 0
---How often this process has run the script.
M.runs = 0

local PER_PROCESS = 10000
local POLL = 0.05 -- Seconds between two checks of an idle poller.

local node, serial
local call_counts = {} -- By the address of a channel, the calls of its workers that are in progress.

---@param what string
---@param number? integer A token, a place or a count.
---@param detail? any
function M.note(what, number, detail)
  print(("note|%s|%.6f|%d|%s"):format(what, holt.now(), number or 0, detail or ""))
end

-- The output of a simulated node does not show the level of a line, so the lines about channels at `info` get a prefix.
local function print_leftovers()
  local log = core.log
  function core.log(level, text, ...)
    if level == "info" and text:find("this channel") then
      print("info|" .. text)
    end
    return log(level, text, ...)
  end
end

---@param own holt.Node
---@param starts? string How often the node has been started before.
function M.open(own, starts)
  if not node then
    local letter, digit = own.name:match("(%a)(%d)")
    local index = tonumber(digit) + (letter == "c" and 3 or 0)
    node, serial = own, (index * 10 + tonumber(starts or 0)) * PER_PROCESS
    M.note("boot")
    print_leftovers()
  end
  M.runs = M.runs + 1
  own.events:on("gap", function(_, missed) M.note("gap", missed) end)
  own.events:on("dropped", function(_, count) M.note("dropped", count) end)
end

---The body of a task that calls `round` so many times.
function M.rounds(count, pause, round)
  M.running = M.running + 1
  local _ <close> = defer(function() M.running = M.running - 1 end)
  holt.sleep(math.max(0, M.BEGIN - holt.now()))
  if not node:ready(60) then
    return
  end
  for _ = 1, count do
    round()
    holt.sleep(pause)
  end
end

---The body of a timer that calls `round` so many times, and ends only when `holt.stopping` tells it to.
function M.poll(poller, count, pause, round)
  M.note("polling", poller)
  while not holt.stopping() do
    if count > 0 and holt.now() >= M.BEGIN then
      count = count - 1
      M.running = M.running + 1
      local _ <close> = defer(function() M.running = M.running - 1 end)
      round()
      holt.sleep(pause)
    else
      holt.sleep(POLL)
    end
  end
  M.note("stopping", poller, holt.stopping())
end

---Note the line that has made the channel of a place, since the log names a channel by its line.
function M.made(place, channel)
  M.note("made", place, debug.getinfo(2, "l").currentline)
  return channel
end

---One call of a worker, for a token or a batch.
function M.work(channel, input, handle)
  local batch = type(input) == "table" and input or { input }
  local address = ("%p"):format(channel)
  call_counts[address] = (call_counts[address] or 0) + 1
  local _ <close> = defer(function() call_counts[address] = call_counts[address] - 1 end)
  M.note("call", batch[1], call_counts[address])
  for position = 2, #batch do
    M.note("batched", batch[position], position)
  end
  for _, token in ipairs(batch) do
    handle(token)
  end
  for _, token in ipairs(batch) do
    M.note("done", token)
  end
end

---The body of a task that notes from when on the other nodes know of a listener.
function M.announce(listener)
  if node:ready(60) and node:flush() and node:barrier() then
    M.note("listening", listener)
  end
end

---A rival that takes nothing.
function M.pause(seconds)
  holt.sleep(seconds)
  return nil
end

---Offer a new token to a place. `put(token)` returns whether the place has accepted it.
function M.put(place, role, put)
  serial = serial + 1
  local token, began = place * M.PER_PLACE + serial, holt.now()
  if put(token) then
    M.note("sent", token, began)
    M.note("sent_by", token, role)
  end
end

---The program has what a take has returned: a token, a job or a lock. Closing the result ends the job, or releases the lock.
---@param taken any
---@param listener? integer
function M.got(taken, listener)
  if not taken or taken == 0 then
    return nil
  elseif math.type(taken) == "integer" then
    M.note("got", taken, listener)
    return defer(function() end)
  elseif taken.body then
    M.note("got", taken.body, taken.attempts)
    return defer(taken.ack, taken)
  end
  return taken
end

---The first result of a take from this place. A failure gets a note.
function M.taken(place, value, err)
  if value == nil and err and err.code ~= "timeout" then
    M.note("failed", place, err.code)
  end
  return value
end

---The same for any other call.
function M.value(value, err)
  return M.taken(0, value, err)
end

---The result of the winner of `holt.race`.
function M.won(key, value)
  if key == nil then
    return M.value(nil, value)
  end
  return value
end

---The first item of a list of results.
function M.first(results, err)
  return (M.value(results, err) or {})[1]
end

---The key of the next change of a watch, or nil after so many seconds.
function M.next_key(watch, timeout)
  local change = M.first(holt.all({ function() return watch() end }, { timeout = timeout }))
  return change and change.key
end

---Check the results of a `holt.all` whose functions have these keys, and all return true.
function M.all_ran(keys, results, err)
  for _, key in ipairs(M.value(results, err) and keys or {}) do
    if not results[key] then
      M.note("skipped", 0, key)
    end
  end
  return nil
end

---Call `f` while holding one slot of a channel that limits concurrency.
function M.limited(slots, f)
  serial = serial + 1
  assert(slots:send(serial))
  local ok, result = pcall(f)
  slots:receive()
  if not ok then
    error(result, 0)
  end
  return result
end

---Run `f` in a task, and cancel that after some time.
function M.cancel_after(seconds, f)
  local task = holt.go(f)
  holt.sleep(seconds)
  task:cancel()
  M.value(task:join())
end

return M
