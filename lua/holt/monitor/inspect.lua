--- What nodes with the option `trace` tell each other: the steps of an event for `holt why`, and the lag of members for dashboards.
-- Each serves a subject of its own. No values of events are kept or sent.
-- @module holt.monitor.inspect
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local peers_of = require("holt.monitor.peers")
local tables = require("holt.util.tables")

local M = {}

local PREFIX = "_holt.inspect."
local STEPS_MAX, RECENT, CLIENTS_MAX = 4096, 20, 32

local tracing = setmetatable({}, { __mode = "k" })

local function parse(id)
  local boot, sequence = tostring(id):match("^%s*(%x+)%-(%d+)%s*$")
  if boot and #boot == 16 and #sequence <= 18 then
    return tonumber(boot, 16), tonumber(sequence)
  end
end

-- Oldest first, with times in seconds since 1970.
local function steps_of(node, most, ...)
  local found, steps, offset = core.probe_steps(node, most, ...), json.array(), core.wall() - core.now()
  for i = #found, 1, -1 do
    local step = found[i]
    step.at, step.node, step.detail = step.at + offset, node.name, require("holt.util.show").utf8(step.detail)
    steps[#steps + 1] = step
  end
  return steps
end

-- The nodes to ask next, by name: a boot, or false for one out of reach. Only its member knows a client.
local function leads_of(node, steps, id, is_wide)
  local leads, takers, count = {}, {}, 0
  local others, clients = peers_of(node)
  for name, vertex in pairs(is_wide and M.graph(node) or {}) do
    leads[name] = vertex.is_reachable and vertex.boot
  end
  if is_wide and node.backend.has_one_link and others[1] and others[1].boot then
    leads[others[1].name] = tonumber(others[1].boot, 16)
  end
  for _, step in ipairs(steps) do
    takers[step.detail] = takers[step.detail] or step.step == "forwarded"
  end
  for _, client in ipairs(clients) do
    local boot = tonumber(client.boot or "0", 16)
    if boot == parse(id) or takers[client.name] and count < CLIENTS_MAX then
      leads[client.name], count = boot, count + 1
    end
  end
  return leads
end

-- The names of the peers whose certificates forbid them to answer. Only its neighbours know a node's rules.
---@param node holt.Node
---@param leads table<string, integer|false> Other clients than these are left out.
---@return table<string, true>
local function denied_peers(node, leads)
  local denied = {}
  for _, peer in ipairs(core.node_peers(node)) do
    local is_asked = not peer.client or leads[peer.name]
    if is_asked and peer.encrypted and not core.node_peer_may_serve(node, peer.number, PREFIX .. peer.boot) then
      denied[peer.name] = true
    end
  end
  return denied
end

local function answer(node, request)
  if request.id then
    local steps = parse(request.id) and steps_of(node, STEPS_MAX, parse(request.id)) or {}
    local leads = leads_of(node, steps, request.id, request.is_wide)
    return { steps = steps, now = core.wall(), leads = leads, denied = denied_peers(node, leads) }
  end
  return jsonable.value(node.cluster_settings.has_cluster and core.cluster_status(node) or {})
end

---Keep the steps of events from now on, and answer other nodes.
---@param node holt.Node
function M.start(node)
  if tracing[node] then
    return
  end
  tracing[node] = true
  core.probe_start(node, true)
  assert(core.node_serve(node, PREFIX .. node.boot, function(request)
    return answer(node, request)
  end))
end

---Ask another node.
---@param node holt.Node
---@param boot integer
---@param request { id?: string, is_wide?: boolean }
---@param timeout number
---@return table|nil, holt.Error?
function M.ask(node, boot, request, timeout)
  return core.node_call(node, PREFIX .. ("%016x"):format(boot), timeout, request)
end

-- The steps at another node, by our clock where theirs is provably off.
local function steps_at(node, boot, request, timeout)
  local asked = core.wall()
  local reply = must(M.ask(node, boot, request, timeout))
  local answered = core.wall()
  local skew = (reply.now < asked or reply.now > answered) and reply.now - (asked + answered) / 2 or 0
  for _, step in ipairs(reply.steps) do
    step.at = step.at - skew
  end
  return reply
end

-- In the order of time; a handler that has ended is not shown as waiting.
local function ordered(steps)
  local list, ended, places = json.array(), {}, {}
  for i = #steps, 1, -1 do
    local step = steps[i]
    local run = ("%s %s %a"):format(step.node, step.detail, step.at)
    if step.step ~= "waiting" or not ended[run] then
      list[#list + 1], ended[run], places[step] = step, true, i
    end
  end
  table.sort(list, function(a, b)
    return a.at < b.at or a.at == b.at and places[a] < places[b]
  end)
  return list
end

local UNTRACED = "keeps no steps; start it with --trace"
local DENIED = ("may not answer: the certificate needs the rule 'serve %s*'"):format(PREFIX)
local UNTRACED_OR_DENIED = ("%s, or check that the certificates on the way allow 'serve %s*'"):format(UNTRACED, PREFIX)

---@param node holt.Node
---@param name string Of a node that gave no steps.
---@param err { code?: string, message: string }
---@return string
local function reason_of(node, name, err)
  if err.code ~= "no_responder" then
    return "did not answer: " .. err.message
  end
  local are_rules_known = not core.node_certificate(node) or lists.find_by(core.node_peers(node), "name", name)
  return are_rules_known and UNTRACED or UNTRACED_OR_DENIED
end

---The life of an event at all nodes that can be asked; without an id, the latest events at this node. Raises error tables.
---@param node holt.Node
---@param id string|nil
---@param timeout number
---@return { steps: table[], missing: { node: string, reason: string }[] }
function M.why(node, id, timeout)
  local missing = json.array({ not tracing[node] and { node = node.name, reason = UNTRACED } or nil })
  if id == nil then
    return { steps = steps_of(node, RECENT), missing = tables.sort_by(missing, "node") }
  elseif not parse(id) then
    error(errors.new("invalid", ("'%s' is not an event id; holt.event().id gives one, such as %s-1"):format(id, node.boot)), 0)
  end
  local steps, asked, tasks = steps_of(node, STEPS_MAX, parse(id)), { [node.name] = true }, {}
  local function follow(leads, is_wide)
    for name, boot in pairs(leads) do
      if not asked[name] then
        asked[name] = true
        tasks[#tasks + 1] = { name, boot and core.go_quiet(steps_at, node, boot, { id = id, is_wide = is_wide }, timeout) }
      end
    end
  end
  local leads = leads_of(node, steps, id, true)
  local denied = denied_peers(node, leads)
  follow(leads, node.backend.has_one_link) -- a client learns the graph from its member
  for _, asking in ipairs(tasks) do
    local name, task = asking[1], asking[2]
    local ok, found = false, { message = "no link leads there" }
    if task then
      ok, found = task:join()
    end
    if ok then
      table.move(found.steps, 1, #found.steps, #steps + 1, steps)
      follow(found.leads or {})
      for peer in pairs(found.denied or {}) do
        denied[peer] = true
      end
    else
      missing[#missing + 1] = { node = name, reason = reason_of(node, name, found) }
    end
  end
  for _, entry in ipairs(missing) do
    if denied[entry.node] and entry.node ~= node.name then
      entry.reason = DENIED
    end
  end
  return { steps = ordered(steps), missing = tables.sort_by(missing, "node") }
end

---The other nodes by name, each with the names of its neighbours. Of several boots of one name, the reachable one counts. Clients are
---not among them.
---@param node holt.Node
---@return table<string, { boot: integer, is_reachable: boolean, neighbours: table<string, true> }>
function M.graph(node)
  local by_boot, by_name = node.backend.has_one_link and {} or core.probe_graph(node), {} -- a client is no part of it
  for _, client in ipairs(select(2, peers_of(node))) do
    by_boot[tonumber(client.boot or "0", 16)] = nil
  end
  for boot, vertex in pairs(by_boot) do
    if vertex.name ~= node.name and (vertex.is_reachable or not by_name[vertex.name]) then
      vertex.boot, vertex.neighbours, by_name[vertex.name] = boot, {}, vertex
      for _, other in ipairs(vertex) do
        if by_boot[other] then
          vertex.neighbours[by_boot[other].name] = true
        end
      end
    end
  end
  return by_name
end

return M
