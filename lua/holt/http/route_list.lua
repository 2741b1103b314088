--- The routes and filters of one `node:http`. Each belongs to the scope that has added it, which need not be that of the server: a kept
-- module may add routes to the script's server, and the script to a server in a kept module or in `holt.stash`.
-- @module holt.http.route_list
local lists = require("holt.util.lists")
local router = require("holt.http.router")
local scope = require("holt.script.scope")

local M = {}

---A route; without a path, a filter.
---@class holt.RouteEntry
---@field owner holt.Scope
---@field method? string
---@field path? string
---@field handler function

---@class holt.RouteList
---@field router holt.Router The routes that answer.
---@field filters function[] Those that run.
---@field is_final? boolean Its server is closing or has other routes: the requests in flight keep these.
---@field private show_requests fun(handlers: table<function, true>, visit: holt.WorkVisitor): boolean?
---@field private entries holt.RouteEntry[] In the order in which they were added.
---@field private owners table<holt.Scope, table> The resource that stands for the entries of each.
---@field private proposed table<holt.Scope, holt.Router> The routes that would answer if this preparing run became active.
local RouteList = {}
RouteList.__index = RouteList

local WEAK_KEYS = { __mode = "k" }

---@param show_requests fun(handlers: table<function, true>, visit: holt.WorkVisitor): boolean? Those in flight at these handlers.
---@return holt.RouteList
function M.new(show_requests)
  local proposed = setmetatable({}, WEAK_KEYS)
  return setmetatable({ router = router(), filters = {}, entries = {}, owners = {}, proposed = proposed, show_requests = show_requests },
    RouteList)
end

-- Of two routes with the same method and path, the newer one answers.
local function rebuild(self)
  local active = lists.filter(self.entries, function(entry) return entry.owner.state == "active" end)
  self.router, self.filters = router(), {}
  for i = #active, 1, -1 do
    local entry = active[i]
    if entry.path then
      self.router:add(entry.method, entry.path, entry.handler)
    else
      table.insert(self.filters, 1, entry.handler)
    end
  end
end

local ENTRIES = scope.kind({
  name = "route",
  start = function(share)
    rebuild(share.list)
  end,
  drain = function(share, reason)
    local self = share.list
    if reason == "reload" or reason == "refused" then
      self.entries = lists.filter(self.entries, function(entry) return entry.owner ~= share.owner end)
      self.owners[share.owner] = nil
      if not self.is_final then
        rebuild(self)
      end
    end
  end,
  work = function(share, visit)
    return share.list.show_requests(share.handlers, visit)
  end,
})

---@param entry holt.RouteEntry
---@param position integer
local function insert(self, entry, position)
  table.insert(self.entries, position, entry)
  if not self.owners[entry.owner] then
    self.owners[entry.owner] = { list = self, owner = entry.owner, handlers = {} }
    scope.add_to(entry.owner, ENTRIES, self.owners[entry.owner])
  end
  self.owners[entry.owner].handlers[entry.handler] = true
end

---Add a route, or without a path a filter. That of a preparing run takes effect when the run becomes active.
---@param method string|nil
---@param path string|nil
---@param handler function
---@return string|nil problem
function RouteList:add(method, path, handler)
  local owner = scope.current() or scope.process
  if owner.state ~= "preparing" and owner.state ~= "active" then
    owner = scope.process
  end
  local routes = self.router
  if owner.state == "preparing" then
    routes = self.proposed[owner.run] or router()
    self.proposed[owner.run] = routes
  end
  local problem = method and routes:add(method, path --[[@as string]], handler)
  if problem then
    return problem
  elseif not method and owner.state == "active" then
    table.insert(self.filters, handler)
  end
  insert(self, { owner = owner, method = method, path = path, handler = handler }, #self.entries + 1)
end

---Whether any route answers. Filters do not count.
---@return boolean
function RouteList:has_routes()
  return not self.router.is_empty
end

---Take the place of the list of a former run, with the entries of the modules that have passed to the present run.
---@param former holt.RouteList
function RouteList:succeed(former)
  former.is_final = true
  for i, entry in ipairs(former.entries) do
    if entry.owner.run == scope.latest then
      insert(self, entry, math.min(i, #self.entries + 1))
    end
  end
  rebuild(self)
end

return M
