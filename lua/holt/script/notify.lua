--- Tells the service manager how this process is: ready, alive, closing (sd_notify(3)). Without NOTIFY_SOCKET it sends nothing.
--
-- - The first node is open: READY=1. A script without a node is ready when its top level has returned.
-- - From then until the process ends: WATCHDOG=1, twice in the time that WATCHDOG_USEC allows. It comes from the loop, so the service
--   manager ends a script that holds the loop for longer. It goes on while holt rebuilds or converts the store of journals.
-- @module holt.script.notify
local core = require("holt.core")
local log = require("holt.log")

local M = {}

local RETRY, RETRIES = 0.1, 50 -- while the queue of the service manager is full

local is_ready, has_failed = false, false

local function variable(name)
  local value = os.getenv(name)
  return value ~= "" and value or nil
end

-- Send without waiting. True also where there is no service manager; false: its queue is full.
local function send(text)
  local path = variable("NOTIFY_SOCKET")
  local ok, err = true, nil
  if path then
    ok, err = core.datagram(path, text)
  end
  if not ok and err.code == "again" then
    return false
  elseif not ok and not has_failed then
    has_failed = true
    log.warn("the service manager does not hear that this process is alive: %s (NOTIFY_SOCKET); systemd's watchdog may restart it",
      err.message)
  end
  return true
end

local function send_surely(text)
  for _ = 1, RETRIES do
    if send(text) then
      return
    end
    core.sleep(RETRY)
  end
end

-- Microseconds in which the service manager wants a sign of life; nil when it wants none of this process.
local function watchdog_time()
  local time = math.tointeger(tonumber(variable("WATCHDOG_USEC") or ""))
  local pid = variable("WATCHDOG_PID")
  if variable("NOTIFY_SOCKET") and time and time > 0 and (not pid or pid == tostring(core.pid())) then
    return time
  end
  return nil
end

---The process does what it is for. Only the first call has an effect.
---@param status? string A line for `systemctl status`.
function M.ready(status)
  if is_ready then
    return
  end
  is_ready = true
  local text, time = "READY=1" .. (status and "\nSTATUS=" .. status or ""), watchdog_time()
  if not send(text) then -- at once: the script's next call may be a long rebuild
    core.go(send_surely, text)
  end
  if time then
    core.feed_watchdog(assert(variable("NOTIFY_SOCKET")), time / 2 / 1e6)
  end
end

---A node was opened: the process is ready.
---@param node holt.Node
function M.follow(node)
  local places = table.concat(node:status().listen or {}, ", ")
  M.ready(places ~= "" and ("node %s listens at %s"):format(node.name, places) or ("node %s is open"):format(node.name))
end

---The process was asked to end, and closes its nodes.
function M.stopping()
  send("STOPPING=1")
end

---Ask the service manager to wait this long before it kills the process. That never shortens its own time-out.
---@param seconds number
function M.extend_timeout(seconds)
  send(("EXTEND_TIMEOUT_USEC=%.0f"):format(math.min(seconds, 1e9) * 1e6))
end

return M
