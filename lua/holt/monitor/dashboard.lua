--- The routes of the dashboard: the page, the state that it polls, and a look into objects.
-- @module holt.monitor.dashboard
local alerts = require("holt.monitor.alerts")
local api = require("holt.api")
local core = require("holt.core")
local inspect = require("holt.monitor.inspect")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local privacy = require("holt.monitor.privacy")
local schema = require("holt.api.schema")
local show = require("holt.util.show")

local LISTED_MAX, ROWS_MAX, SEARCHED_MAX, TEXT_MAX = 100, 50, 10000, 500
local QUEUES_MAX, OLD = 20, 60 -- rows of the table of jobs; seconds from which a job counts as old
local LAG_EVERY = 0.5 -- seconds between two questions to the leader
local NO_STORE = { ["Cache-Control"] = "no-store" }

--- The state ----------------------------------------------------------------------------------------------------------

-- This node knows its own links at once; those of others from what both ends have announced.
local function topology(status, graph)
  local nodes, links, seen = { [status.name] = true }, json.array(), {}
  local function link(a, b, fields)
    local key = a < b and a .. " " .. b or b .. " " .. a
    if not seen[key] then
      fields.from, fields.to, seen[key], links[#links + 1] = a, b, true, fields
    end
  end
  for name, vertex in pairs(graph) do
    nodes[name] = vertex.is_reachable
    for other in pairs(vertex.neighbours) do
      if graph[other] then
        link(name, other, { up = vertex.is_reachable and graph[other].is_reachable and graph[other].neighbours[name] == true })
      end
    end
  end
  for _, peer in ipairs(status.peers) do
    local name = peer.name
    nodes[name] = nodes[name] or peer.up
    link(status.name, name, { up = peer.up, buffered = peer.buffered, dropped = peer.dropped })
  end
  local via = status.role == "client" and status.cluster.via
  for _, member in ipairs(via and status.members or {}) do -- a client knows them from its member
    if member.name and member.name ~= via then
      nodes[member.name] = member.linked
      link(via, member.name, { up = member.linked })
    end
  end
  return nodes, links
end

-- Only the leader knows the lag of members. It is asked in the background, so that a dead one delays no answer.
local function add_lags(node, status, graph, kept)
  local leader = graph[status.leader]
  if leader and core.now() >= kept.next then
    kept.next = core.now() + LAG_EVERY
    core.go_quiet(function()
      kept.members = (inspect.ask(node, leader.boot, {}, LAG_EVERY) or {}).members
    end)
  end
  for _, known in ipairs(leader and kept.members or {}) do
    for _, member in ipairs(status.members) do
      member.lag = member.id == known.id and known.lag or member.lag
    end
  end
end

-- One entry a node. A member that is away is also dialled, by its address alone.
local function distinct_peers(status)
  local names, list, seen = {}, {}, {}
  for _, member in ipairs(status.members or {}) do
    names[member.address or member] = member.name
  end
  for _, peer in ipairs(status.peers) do
    peer.name = peer.name or names[peer.address] or peer.address
    local place = seen[peer.name] or #list + 1
    seen[peer.name], list[place] = place, not peer.up and list[place] or peer
  end
  return list
end

-- The queues that need attention come first, then those with old jobs.
local function queues_of(status)
  local all, list = status.queues, json.array()
  table.sort(all, function(a, b)
    local a_fails, b_fails = a.failing + a.dead > 0, b.failing + b.dead > 0
    if a_fails ~= b_fails then
      return a_fails
    elseif (a.oldest >= OLD) ~= (b.oldest >= OLD) then
      return a.oldest >= OLD
    end
    return a.name < b.name
  end)
  for i = 1, math.min(#all, QUEUES_MAX) do
    list[i] = all[i]
    list[i].name = show.utf8(all[i].name)
  end
  return { list = list, count = #all }
end

local function state(node, kept, rules)
  local status, graph = privacy.status(node, rules), inspect.graph(node)
  local readable = lists.filter(status.queues or {}, function(queue) return rules:allow("read", queue.name) end)
  status.peers, status.queues = distinct_peers(status), readable
  local nodes, links = topology(status, graph)
  add_lags(node, status, graph, kept)
  return jsonable.value({ name = status.name, boot = status.boot, version = core.version, now = core.now(), stats = status.stats,
    memory = status.memory, cluster = status.cluster, members = status.members, nodes = nodes, links = links,
    alerts = json.array(alerts(node, status, kept.seen, rules)), queues = queues_of(status), journals = status.journals,
    groups = status.groups })
end

--- Objects ------------------------------------------------------------------------------------------------------------

local function objects(node, word, rules)
  local found, count = core.probe_objects(node, SEARCHED_MAX, true)
  local list = json.array()
  for i = 1, #found, 3 do
    if not rules:allow("read", found[i]) then
      count = count - 1
    elseif #list < LISTED_MAX and found[i]:find(word, 1, true) then
      list[#list + 1] = { name = show.utf8(found[i]), kind = found[i + 1], size = found[i + 2] }
    end
  end
  return { list = list, count = count }
end

local function text_of(value)
  local text = show.text(value, { is_plain = true })
  return show.utf8(#text > TEXT_MAX and show.cut(text, TEXT_MAX) .. "…" or text)
end

local function rows_of(handle, word)
  local rows, searched = json.array(), 0
  if handle.kind == "counter" then
    return { rows = { { "value", text_of(handle:get()) } } }
  end
  for key, value in handle:pairs() do
    searched = searched + 1
    if #rows == ROWS_MAX or searched > SEARCHED_MAX then
      return { rows = rows, note = ("Of the first %d entries; holt get and holt export show all."):format(searched - 1) }
    elseif word == "" or text_of(handle.kind == "queue" and value or key):find(word, 1, true) then
      rows[#rows + 1] = { text_of(key), text_of(value) }
    end
  end
  return { rows = rows }
end

-- Only the dashboard offers this operation. It reads what the member has, so it works without a quorum.
local LOOK = {
  rights = { name = "read" },
  request = schema.object({ name = schema.text(""), find = schema.text(""), stale = schema.STALE }, "name"),
  answer = {},
  run = function(call, request)
    if not call:is_at_member() then
      return { rows = json.array(), note = "A client holds no objects; the dashboard of a member shows them." }
    end
    local handle = call:find(request, { kinds = { "map", "queue", "record", "counter" } })
    local found = rows_of(handle, request.find or "")
    found.jobs = handle.kind == "queue" and jsonable.value((core.object_jobs(handle[1]))) or nil
    return found
  end,
}

local function look(node, query, rules)
  local function may(right, name)
    return rules:allow(right, name)
  end
  local caller = { timeout = 1, is_shell = true, may = rules ~= privacy.ALL and may or nil }
  local ok, result = pcall(api.run, node, LOOK, { name = query.name, find = query.find, stale = true }, caller)
  if ok then
    return 200, result, NO_STORE
  end
  local err = jsonable.error(result)
  return err.code == "denied" and 403 or 200, { rows = json.array(), note = show.utf8(err.message) }, NO_STORE
end

---The handlers, by path. Each gets the request, and the rules of its visitor.
---@param node holt.Node
---@return table<string, function>
return function(node)
  local kept = { next = 0, seen = {} }
  inspect.start(node)
  return {
    ["/"] = function()
      return 302, nil, { Location = "dashboard" }
    end,
    ["/dashboard"] = function()
      return require("holt.monitor.page")()
    end,
    ["/dashboard/state"] = function(_, rules)
      return 200, state(node, kept, rules), NO_STORE
    end,
    ["/dashboard/objects"] = function(request, rules)
      return 200, objects(node, request.query.find or "", rules), NO_STORE
    end,
    ["/dashboard/object"] = function(request, rules)
      return look(node, request.query, rules)
    end,
  }
end
