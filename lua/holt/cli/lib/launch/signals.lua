--- Signals that end a command. A program such as timeout(1) sends its signal to this process and then to its whole group,
-- within milliseconds: that counts as one request. A second Ctrl-C after that asks for a faster end.
-- @module holt.cli.lib.launch.signals
local core = require("holt.core")

local M = {}

local ECHO_MAX = 0.5 -- seconds; as in runtime/scripting/script/watch.c

---Whether the process was started with SIGHUP ignored, as by nohup(1). Ask this before a handler is set.
---@return boolean
local function ignores_hangup()
  local file <close> = io.open("/proc/self/status")
  local ignored = tonumber(file and file:read("a"):match("SigIgn:%s*(%x+)") or "0", 16)
  return ignored & 1 == 1
end

---Handle SIGINT and SIGTERM.
---@param first fun(name: string) Runs once: end cleanly.
---@param again fun(name: string) Runs for each later request: end at once.
---@param is_final? boolean See core.on_signal.
---@return fun(name: string) on_hangup For `M.on_hangup`. A hang-up is never a later request: the shell and the kernel both send it.
function M.on_end(first, again, is_final)
  local heard_at
  local function handler(name)
    local now = core.now()
    if not heard_at then
      heard_at = now
      first(name)
    elseif now - heard_at > ECHO_MAX then
      again(name)
    end
  end
  core.on_signal("SIGINT", handler, is_final)
  core.on_signal("SIGTERM", handler, is_final)
  return function(name)
    if not heard_at then
      handler(name)
    end
  end
end

---The function with which a node tells `holt up` that it is stopping, so that the launcher sends no second signal.
---It creates a file, since a node that computes does not answer on its control socket.
---@return fun()
function M.stop_marker()
  local path = os.getenv("HOLT_UP_STOPPING")
  core.unsetenv("HOLT_UP_STOPPING") -- It is not for the programs that the script starts.
  return function()
    local file = path and io.open(path, "w")
    if file then
      file:close()
    end
  end
end

---Handle SIGHUP, except under nohup.
---@param f fun(name: string)
function M.on_hangup(f)
  if not ignores_hangup() then
    core.on_signal("SIGHUP", f)
  end
end

return M
