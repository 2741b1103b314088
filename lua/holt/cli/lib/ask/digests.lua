--- holt status --digests: which nodes run which script, on this machine or over links.
-- @module holt.cli.lib.ask.digests
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local finder = require("holt.admin.finder")
local jobs = require("holt.cli.lib.terminal.jobs")
local json = require("holt.json")
local lists = require("holt.util.lists")
local remote = require("holt.cli.lib.ask.remote")
local session = require("holt.admin.session")
local tables = require("holt.util.tables")
local term = require("holt.cli.lib.term")
local topology = require("holt.topology") --[[@as table]]

local M = {}

local PARALLEL = 64 -- nodes that are asked at a time
local ABSENT = "it is not running, or no link leads to it"

---@alias holt.DigestRows table<string, { name: string, digest?: string, problem?: string, is_foreign?: boolean }>

---A field of another node's answer, if it has this type.
---@param value any
---@param name string
---@param wanted type
---@return any
local function field(value, name, wanted)
  if type(value) == "table" and type(value[name]) == wanted then
    return value[name]
  end
end

---@param rows holt.DigestRows
---@param name string
---@param answer? { script?: { digest: string } }
---@param problem? string
local function note(rows, name, answer, problem)
  local digest = field(field(answer, "script", "table"), "digest", "string")
  if digest then
    rows[name] = { name = name, digest = digest }
  elseif not (rows[name] and rows[name].digest) then
    rows[name] = { name = name, problem = problem or "it runs no script" }
  end
end

---Whether --cluster rules out the node that has this status.
---@param status any
---@param cluster_name? string
---@return boolean
local function is_foreign(status, cluster_name)
  if not (status and cluster_name) then
    return false
  end
  return field(field(status, "cluster", "table"), "name", "string") ~= cluster_name
end

---@generic T
---@param list T[] It is emptied.
---@param f fun(item: T)
local function in_parallel(list, f)
  local tasks = {}
  for i = 1, math.min(#list, PARALLEL) do
    tasks[i] = core.go(function()
      while list[1] do
        f(table.remove(list))
      end
    end)
  end
  for _, task in ipairs(tasks) do
    task:join()
  end
end

---@param rows holt.DigestRows
---@param values table
local function ask_here(rows, values)
  local running, problem = asking.running(nil, tables.merged(values, { cluster_name = false }))
  if problem then
    term.say("%s", problem)
  end
  local seen = {}
  in_parallel(running, function(found)
    local name = seen[found.name] and ("%s at %s"):format(found.name, found.path) or found.name
    seen[name] = true
    local answer, why = asking.question(found.client, values, { op = "status" })
    note(rows, name, answer, why)
    rows[name].is_foreign = is_foreign(answer, values.cluster_name)
  end)
end

---@param rows holt.DigestRows
---@param node holt.Node
---@param timeout number
---@param cluster_name? string
local function ask_over_links(rows, node, timeout, cluster_name)
  local targets, clients = {}, {}
  local members_seen, expected = {}, {} -- Nodes of the topology and present members are expected.
  for name in pairs(rows) do
    expected[name] = true
  end
  local own_prefix = node.name:match("^[^#]*") .. "#"
  local function add(list, name, target)
    if name == "" or name == node.name then
      return
    elseif target then
      list[#list + 1] = target
    elseif not rows[name] and not name:find("#", 1, true) then -- An instance that has ended does not return under its name.
      note(rows, name, nil, ABSENT)
    end
  end
  local function ask(target)
    local answer
    local opened, err = session.open(node, target, timeout)
    if opened and cluster_name and not target.client then -- A client is in the cluster of its member.
      local status
      status, err = opened:request({ op = "node_status" }, timeout)
      if is_foreign(status, cluster_name) then
        rows[target.name] = { name = target.name, is_foreign = true }
        return
      end
    end
    if opened and not err then
      answer, err = opened:request({ op = "node_digest" }, timeout)
    end
    local may_be_verb = target.name:sub(1, #own_prefix) == own_prefix and not rows[target.name] -- Verbs do not answer.
    if answer or not may_be_verb then
      note(rows, target.name, answer, err and tostring(err))
    end
    for _, other in ipairs(not target.client and field(answer, "known", "table") or {}) do
      local name, boot = field(other, "name", "string"), field(other, "boot", "string")
      add(clients, name or "", boot and { name = name, boot = target.boot, client = boot })
      if name and other.is_member then
        expected[name] = true
      end
    end
    for _, name in ipairs(field(answer, "members_seen", "table") or {}) do
      members_seen[tostring(name)] = true
    end
  end
  for name, target in pairs(finder.graph(node, timeout)) do
    add(targets, name, target)
  end
  in_parallel(targets, ask)
  in_parallel(clients, ask)
  local absent = lists.filter(lists.keys(rows), function(name) return rows[name].problem == ABSENT end)
  in_parallel(finder.await(node, absent, timeout), ask)
  in_parallel(clients, ask)
  for name, row in pairs(rows) do
    local has_left = members_seen[name] and not expected[name]
    if has_left and row.problem == ABSENT then
      rows[name] = nil
    end
  end
end

---@param list table[] Rows.
local function print_rows(list)
  local by_digest = {}
  for _, row in ipairs(list) do
    if row.digest then
      by_digest[row.digest] = by_digest[row.digest] or {}
      table.insert(by_digest[row.digest], jobs.text(row.name))
    end
  end
  for _, digest in ipairs(lists.keys(by_digest)) do
    term.print(("%-16s  %s"):format(jobs.text(digest), table.concat(by_digest[digest], ", ")))
  end
  for _, row in ipairs(list) do
    if row.problem then
      term.print(("%-16s  %s: %s"):format("unknown", jobs.text(row.name), jobs.text(row.problem)))
    end
  end
end

---@param values table Flags.
---@return integer exit 1 unless each node has told its digest.
function M.run(values)
  local rows, file = {}, select(2, asking.limits(values))
  values.timeout = values.timeout or asking.TIMEOUT
  if file then
    local plan, err = topology.load(file)
    for _, node in ipairs((plan or term.stop(2, "%s", tostring(err))).nodes) do
      note(rows, node.name, nil, ABSENT)
    end
  end
  if values.via then
    local link, err = remote.plain(values, values.timeout)
    if not link then
      return term.stop(asking.exit_of(assert(err)), "%s", tostring(err))
    end
    ask_over_links(rows, link.node, values.timeout, values.cluster_name)
    link:close()
  else
    ask_here(rows, values)
  end
  for name, row in pairs(rows) do
    rows[name] = not row.is_foreign and { name = name, digest = row.digest, problem = row.problem } or nil
  end
  local list, exit = json.array(), next(rows) and 0 or 1
  for i, name in ipairs(lists.keys(rows)) do
    list[i], exit = rows[name], rows[name].problem and 1 or exit
  end
  if values.json then
    term.print(assert(json.encode(list)))
  elseif list[1] then
    print_rows(list)
  elseif values.cluster_name then
    term.say("no node of the cluster '%s' was found", values.cluster_name)
  else
    term.say("no node was found; for nodes on other machines, give --connect ADDRESS")
  end
  return exit
end

return M
