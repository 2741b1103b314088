--- holt export: writes shared objects as lines of JSON, each from a consistent snapshot.
local aside = require("holt.cli.lib.transfer.aside")
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local export_runs = require("holt.cli.lib.transfer.export_runs")
local field = require("holt.cli.lib.transfer.entries.field")
local lists = require("holt.util.lists")
local register = require("holt.owners.register")
local store = require("holt.workflow.store")
local term = require("holt.cli.lib.term")
local transfer = require("holt.cli.lib.transfer")
local writing = require("holt.cli.lib.transfer.entries.write")

local ELSEWHERE = {
  emitter = "its subscriptions belong to nodes, which subscribe again as they start",
  semaphore = "a lock can be held only in its own cluster",
  remote_map = "its entries are in its backing store",
}

-- The request for the objects of these names, or for all.
---@param names string[]
---@return table
local function request_for(names)
  local request = { names64 = names[1] and {} }
  for i, name in ipairs(names) do
    request.names64[i] = core.to_base64(name)
  end
  return request
end

---@param carrier holt.Carrier
---@param request table
---@return table<string, table> objects By name.
---@return boolean has_workflow
local function list(carrier, request)
  local by_name, has_workflow = {}, false
  for _, found in ipairs(carrier:ask("list", request)) do
    if found.name64 then -- The name is not UTF-8.
      found.name = core.from_base64(found.name64)
    end
    by_name[found.name] = found
    has_workflow = has_workflow or store.workflow_of(found.name) ~= nil
  end
  return by_name, has_workflow
end

-- The name workflow.NAME stands for the objects of that workflow; with `known`, for those that exist. Each name is given once.
---@param names string[]
---@param known? table<string, table>
---@return string[]
local function expand(names, known)
  local all = {}
  for _, name in ipairs(names) do
    local parts = {}
    for _, part in pairs(name:find("^workflow%.[%w_-]+$") and store.names(name:sub(#store.PREFIX + 1)) or {}) do
      if not known or known[part] then
        parts[#parts + 1] = part
      end
    end
    table.sort(parts)
    for _, part in ipairs(parts[1] and parts or { name }) do
      if not lists.find(all, part) then
        all[#all + 1] = part
      end
    end
  end
  return all
end

-- The chosen objects, in order of their names. If one is a workflow's, all are at one revision.
local function choose(carrier, names)
  local request, chosen = request_for(expand(names)), {}
  local by_name, has_workflow = list(carrier, request)
  if #expand(names, by_name) > #lists.keys(by_name) then -- A name is wrong, or workflow.NAME is an ordinary object.
    request = request_for(expand(names, by_name))
    by_name = list(carrier, request)
  end
  if has_workflow and #expand(names, by_name) <= #lists.keys(by_name) then
    request.pins = true
    by_name = list(carrier, request)
  end
  names = expand(names, by_name)
  for i, name in ipairs(names[1] and names or lists.keys(by_name)) do
    if not by_name[name] then
      if utf8.len(name) then -- The list has omitted an object that the node may not read. A request for it alone raises `denied`.
        carrier:ask("list", { name = name, names64 = { core.to_base64(name) } })
      end
      transfer.fail("there is no object '%s'; holt keys lists them", name)
    end
    chosen[i] = by_name[name]
  end
  return chosen
end

local function tell_codecs(name, about)
  local codecs = about.codecs
  local is_foreign = field.is_foreign(codecs.key) or field.is_foreign(codecs.value)
  for _, codec in pairs(codecs.fields) do
    is_foreign = is_foreign or field.is_foreign(codec)
  end
  if is_foreign then
    term.say("export: %s '%s' has a schema or codec that only its script knows: its encoded data is written as base64, which holt "
      .. "import restores unchanged", about.kind, name)
  end
end

local function export_entries(carrier, about, write, needed)
  local has_runs = select(2, store.workflow_of(about.name)) == "runs"
  repeat
    local answer = carrier:ask("read", { view = about.id, pin = about.pin })
    local bytes = assert(core.from_base64(answer.bytes))
    write(writing.entries(about, bytes, answer.beside))
    if has_runs and not answer.beside then
      export_runs.note(needed, bytes, about.now)
    end
  until answer.bytes == ""
  if about.leased then
    term.say("export: map '%s' has %d leased entries, which are left out: a lease holds only in its own cluster", about.name, about.leased)
  end
end

-- `exported` has the names of all objects of this export.
local function export_jobs(carrier, about, write, exported)
  local leased, origins = 0, {}
  repeat
    local answer = carrier:ask("read", { view = about.id, pin = about.pin })
    local piece = answer.bytes ~= "" and select(2, core.msgpack_decode(core.from_base64(answer.bytes))) or {}
    for _, job in ipairs(piece.jobs or {}) do
      leased = leased + (job.state == "leased" and 1 or 0)
      if job.from and not exported[job.from] and not origins[job.from] then
        origins[job.from] = true
        term.say("export: queue '%s' has dead letters of queue '%s', which is not in this export; a retry needs that queue",
          about.name, job.from)
      end
    end
    write(writing.paused_tenants(piece.paused_tenants or {}) .. writing.jobs(about, piece.jobs or {}) .. writing.ids(piece.ids or {}))
    write(writing.results(piece.results or {}))
  until answer.bytes == ""
  if leased > 0 then
    term.say("export: queue '%s' has %d leased jobs. Leases are not exported: after an import these jobs are ready, and run again",
      about.name, leased)
  end
end

---@return boolean is_exported
local function export_one(carrier, found, write, exported, needed)
  local name = found.name
  local is_there, about = pcall(carrier.ask, carrier, "view", { name = name, whole = true, pin = found.pin })
  if not is_there and type(about) == "table" and about.code == "not_found" and not found.pin then
    term.say("export: '%s' is left out: it was destroyed during the export", name)
    return false
  elseif not is_there then
    error(about, 0)
  end
  about.pin = found.pin
  about.name, about.options = name, core.from_base64(about.options)
  about.settings = about.settings and select(2, core.msgpack_decode(assert(core.from_base64(about.settings))))
  about.codecs = field.codecs(about.options)
  tell_codecs(name, about)
  write(writing.head(name, about))
  if about.kind == "queue" then
    export_jobs(carrier, about, write, exported)
  else
    export_entries(carrier, about, write, needed)
  end
  return true
end

local function to_stdout(text)
  local ok, err = term.put(text)
  if not ok then -- no error: the reader of the pipe has closed it
    error({ message = err and err.message, exit = err and 1 or 0 }, 0)
  end
end

local function run(carrier, names, path)
  local chosen = choose(carrier, names)
  local is_limited = not names[1] and carrier:ask("read_limits", {}).is_limited
  local file <close> = path and transfer.must(aside.new(path)) or nil
  local write = file and function(text)
    transfer.must(file:write(text))
  end or to_stdout
  local exported, needed = lists.set(lists.pluck(chosen, "name")), {}
  local count = 0
  for _, found in ipairs(chosen) do
    if not names[1] and found.name:sub(1, #register.PREFIX) == register.PREFIX then
      term.say("export: map '%s' is left out: the claims of owners are valid only in their own cluster", found.name)
    elseif field.OPTIONS[found.kind] then
      if export_one(carrier, found, write, exported, needed) then
        count = count + 1
      end
    else
      term.say("export: %s '%s' is left out: %s", found.kind, found.name, ELSEWHERE[found.kind] or "its kind is unknown to this release")
    end
  end
  if file then
    transfer.must(file:finish())
  end
  export_runs.warn(needed, exported, names)
  if is_limited then
    transfer.fail("objects that this certificate may not read are left out; exported: %d. Name the objects that you want", count)
  elseif names[1] and count < #chosen then
    transfer.fail("only %d of the %d named objects were exported; leave out the other names", count, #chosen)
  end
  return 0
end

return {
  name = "export",
  usage = "holt export [OBJECT...] [options]",
  summary = "Export shared objects as JSON Lines. Each object is exported from a consistent snapshot, in the format that holt import "
    .. "reads.",
  examples = {
    { "holt export --node n1 > shop.ndjson", "export all maps, records, queues and counters" },
    { "holt export stock orders --output shop.ndjson --node n1", "export two objects to a file, which appears only once it is complete" },
    { "holt export workflow.booking seats --node n1", "export a workflow's runs and a map, both at the same revision" },
  },
  flags = asking.remote_flags(
    { "output", "o", value = "FILE", help = "write to this file instead of standard output" },
    { "local", help = "export this node's local state, which may be stale, without contacting other nodes" }
  ),
  arguments = { min = 0, max = 1000, names = "[OBJECT...]" },
  run = function(values, arguments)
    values.takes_any_member = true
    local exit = transfer.run("export", values, function(carrier)
      return run(carrier, arguments, values.output)
    end)
    asking.advise_local(values, exit)
    return exit
  end,
}
