--- One task may do several pieces of work in a row: the requests of an HTTP connection, the jobs of a worker, the runs of a handler.
-- State that belongs to a task, such as a transaction of Redis, must not pass from one piece to the next.
-- @module holt.script.pieces
local M = {}

---@class holt.PieceWatcher
---@field end_piece fun(self: any) Drop the state of the running task. It must not wait.

---@type table<holt.PieceWatcher, true>
local watchers = setmetatable({}, { __mode = "k" })
local has_watchers = false

---Tell it of each end, until it is collected.
---@param watcher holt.PieceWatcher
function M.watch(watcher)
  watchers[watcher] = true
  has_watchers = true
end

---The running task has ended a piece.
function M.finish()
  if not has_watchers then
    return
  end
  for watcher in next, watchers do
    watcher:end_piece()
  end
end

return M
