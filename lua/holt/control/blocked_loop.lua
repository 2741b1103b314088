--- Answers `holt tasks` while Lua holds the loop. No task runs then, so the watchdog calls this module.
-- @module holt.control.blocked_loop
local core = require("holt.core")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")

local M = {}

local controls = setmetatable({}, { __mode = "k" })

---@param seconds number
---@param running thread
local function answer(seconds, running)
  for control in pairs(controls) do
    for client, line in pairs(control:peek()) do
      local request = line:find("node_tasks", 1, true) and json_reader.decode(line)
      if type(request) == "table" and request.op == "node_tasks" then
        local value = require("holt.script.task_list").held(request.all == true, seconds, running)
        local text = assert(json.encode({ id = request.id or json.null, ok = true, value = value }))
        control:take(client)
        control:answer(client, text)
        return -- The loop turns before the next answer.
      end
    end
  end
end

---@param control table From holt.core.control_open.
function M.serve(control)
  controls[control] = true
  core.on_held(answer)
end

return M
