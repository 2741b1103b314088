--- Routes as a tree of path segments. A fixed segment wins over `:name`, and that over `*name`. Pure.
-- @module holt.http.router
local core = require("holt.core")
local syntax = require("holt.http.syntax")

---@class holt.Route
---@field label string "GET /orders/:id"
---@field names string[] Of its parameters.
---@field handler function

---@class holt.Router
local Router = {}
Router.__index = Router

local ONE, REST, METHODS = {}, {}, {} -- keys of a branch beside its fixed segments

---@param method string Or "*" for all.
---@param pattern string
---@param handler function
---@return string|nil problem
function Router:add(method, pattern, handler)
  if type(pattern) ~= "string" or not pattern:find("^/[^?#]*$") then
    return ('the path must start with / and have no query, such as "/orders/:id"; got %s'):format(tostring(pattern))
  elseif pattern:find("/%*[^/]*/") then
    return "*name matches the rest of a path, so it must come last"
  end
  local branch, names = self.root, {}
  for segment in pattern:gmatch("/([^/]*)") do
    local sign, name = segment:match("^([:*])(.*)$")
    local key = sign == ":" and ONE or sign and REST or segment
    names[#names + 1] = name == "" and sign or name
    branch[key] = branch[key] or {}
    branch = branch[key]
  end
  branch[METHODS] = branch[METHODS] or {}
  if branch[METHODS][method] then
    return ("there is a route %s already"):format(branch[METHODS][method].label)
  end
  branch[METHODS][method] = { label = method .. " " .. pattern, names = names, handler = handler }
  self.is_empty = false
end

local function choose(branch, method, allowed)
  local routes = branch and branch[METHODS]
  if routes and allowed then
    for name in pairs(routes) do
      allowed[name], allowed.HEAD = true, allowed.HEAD or name == "GET" or nil
    end
  end
  return routes and (routes[method] or method == "HEAD" and routes.GET or routes["*"])
end

-- The route for the segments from `at` on, below `count` parameters. They are set on the way back.
local function search(branch, method, segments, at, count, params, allowed)
  local value = segments[at]
  if not value then
    return choose(branch, method, allowed)
  end
  local route = branch[value] and search(branch[value], method, segments, at + 1, count, params, allowed)
  if route then
    return route
  elseif branch[ONE] and value ~= "" then
    route = search(branch[ONE], method, segments, at + 1, count + 1, params, allowed)
  end
  if not route and branch[REST] then
    route = choose(branch[REST], method, allowed)
    value = at < #segments and table.concat(segments, "/", at) or value
  end
  if route then
    params[route.names[count + 1]] = value
  end
  return route
end

---@param method string
---@param path string Percent-encoded.
---@param allowed? table<string, true> Gets the methods that the path has.
---@return holt.Route|nil
---@return table<string, string> params
function Router:find(method, path, allowed)
  local params = {}
  if self.is_empty then
    return nil, params
  end
  local segments, has_escapes = core.path_segments(path)
  if has_escapes then
    for i, segment in ipairs(segments) do
      segments[i] = syntax.unescape(segment)
    end
  end
  return search(self.root, method, segments, 1, 0, params, allowed), params
end

---@return holt.Router
return function()
  return setmetatable({ root = {}, is_empty = true }, Router)
end
