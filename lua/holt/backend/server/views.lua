--- The views that a member holds for the loops and exports of a client, which reads them in pages.
--
-- A view ends when the client closes it or goes, when it is idle for long, or when the client opens too many. A client that does not
-- find its view has it opened again, which works while the object is unchanged.
-- @module holt.backend.server.views
local core = require("holt.core")
local must = require("holt.util.must")
local targets = require("holt.backend.server.targets")

local M = { now = {}, later = {} }

M.VIEWS_MAX = 64 -- of one client
M.IDLE = 300 -- seconds
local FIRST_PAGE, PAGE_MAX = 16 << 10, 3 << 20 -- bytes

---@class holt.HeldView
---@field view any
---@field pages integer How many the client has read.
---@field used number When it was last heard of.

---The views of one client.
---@class holt.ViewShelf
---@field views table<integer, holt.HeldView>
---@field count integer
---@field sweeper? holt.Task Runs while there are views.
local Shelf = {}
Shelf.__index = Shelf

---@param id any
function Shelf:drop(id)
  local held = self.views[id]
  if not held then
    return
  end
  local _ <close> = held.view
  self.views[id], self.count = nil, self.count - 1
  if self.count == 0 then
    self.sweeper:cancel()
  end
end

---@return integer id The view that was idle for the longest time.
function Shelf:oldest()
  local oldest, used = 0, math.huge
  for id, held in pairs(self.views) do
    if held.used < used or (held.used == used and id < oldest) then
      oldest, used = id, held.used
    end
  end
  return oldest
end

function Shelf:sweep()
  while self.count > 0 do
    local id = self:oldest()
    local left = self.views[id].used + M.IDLE - core.now()
    if left > 0 then
      core.sleep(left)
    else
      self:drop(id)
    end
  end
end

---@param id integer
---@param view any
---@param pages integer
function Shelf:put(id, view, pages)
  self:drop(id)
  if self.count >= M.VIEWS_MAX then
    self:drop(self:oldest())
  end
  self.views[id], self.count = { view = view, pages = pages, used = core.now() }, self.count + 1
  if self.count == 1 then
    self.sweeper = core.go_uncounted(self.sweep, self)
  end
end

function Shelf:close()
  for id in pairs(self.views) do
    self:drop(id)
  end
end

---@param asker holt.Asker
---@return holt.ViewShelf
local function shelf_of(asker)
  asker.kept[Shelf] = asker.kept[Shelf] or setmetatable({ views = {}, count = 0 }, Shelf)
  return asker.kept[Shelf] --[[@as holt.ViewShelf]]
end

---@param asker holt.Asker
---@return integer
function M.count(asker)
  return shelf_of(asker).count
end

---Hold a view of another part for the client.
---@param asker holt.Asker
---@param id integer
---@param view any It has `__close`.
function M.hold(asker, id, view)
  shelf_of(asker):put(id, view, 0)
end

---@param asker holt.Asker
---@param id integer
---@return any view Nil if it is not held.
function M.use(asker, id)
  M.now.keep(asker, id)
  return (shelf_of(asker).views[id] or {}).view
end

-- Each gives a view and what the reader says about it, or nothing if there is no such object.
---@type table<string, fun(node: holt.Node, target: holt.ServedTarget, ...: any): any, any>
local OPEN = {
  object_pairs = function(_, target, is_raw, prefix, after, limit)
    return select(4, must(core.object_pairs(target.ordered, is_raw, prefix, after, limit)))
  end,
  object_view = function(node, target, with_initial)
    return must(core.object_view(node, target.name, with_initial))
  end,
  queue_view = function(node, target, state, filter)
    return must(core.queue_view(node, target.name, state, filter))
  end,
}

---@param view any
---@param method any
---@param bytes any
---@return any ...
local function turn(view, method, bytes)
  bytes = math.min(bytes, PAGE_MAX)
  if method == "entries" then
    return core.object_page(view, bytes)
  end
  assert(method == "read" or method == "jobs" or method == "ids" or method == "results", "not a kind of page")
  return view[method](view, bytes)
end

---The reader that opens such a view. It gives the view's id, the object's revision, what the reader says about the view, and for a
---loop the first page. A loop of one page is not held.
---@param reader string
---@return holt.ServedReader
function M.opener(reader)
  return function(asker, id, target, ...)
    assert(math.type(id) == "integer", "not an id")
    local view, about = OPEN[reader](asker.node, target, ...)
    if not view then
      return nil
    end
    local page, is_last
    if reader == "object_pairs" then
      page, is_last = core.object_page(view, FIRST_PAGE)
    end
    if not is_last then
      shelf_of(asker):put(id, view, 0)
    end
    return id, targets.revision(target), about, page, is_last
  end
end

---@param asker holt.Asker
---@param id integer
---@param pages integer How many the client has read.
---@param method string
---@param bytes integer
---@return boolean is_held
---@return any ... The page.
function M.now.page(asker, id, pages, method, bytes)
  local held = shelf_of(asker).views[id]
  if not held or held.pages ~= pages then
    return false
  end
  held.pages, held.used = pages + 1, core.now()
  return true, turn(held.view, method, bytes)
end

---Open a view again, and pass over what the client has read.
---@param asker holt.Asker
---@param id integer
---@param read string The read that opened it.
---@param revision integer Of the object at that time.
---@param turns any[] Method and bytes of each page that was read.
---@return boolean is_unchanged
function M.later.resume(asker, id, read, revision, turns)
  assert(math.type(id) == "integer", "not an id")
  local _, reader, text, a, b, c, d = must(core.msgpack_decode(read))
  local target = targets.of(asker, text)
  local view = select(2, core.object_size(target.box)) == revision and OPEN[reader](asker.node, target, a, b, c, d)
  if not view then
    return false
  elseif reader == "object_pairs" then
    core.object_page(view, FIRST_PAGE)
  end
  for i = 1, #turns, 2 do
    turn(view, turns[i], turns[i + 1])
    core.sleep(0)
  end
  shelf_of(asker):put(id, view, #turns // 2)
  return true
end

---The client is still at work on its page.
---@param asker holt.Asker
---@param id integer
function M.now.keep(asker, id)
  local held = shelf_of(asker).views[id]
  if held then
    held.used = core.now()
  end
end

---@param asker holt.Asker
---@param id integer
function M.now.close(asker, id)
  shelf_of(asker):drop(id)
end

return M
