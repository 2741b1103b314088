--- Running nodes from the shell: find them, choose the one that the flags name, and ask it over its control socket or with --connect.
-- @module holt.cli.lib.ask
local any_member = require("holt.cli.lib.ask.any_member")
local control = require("holt.control")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local files = require("holt.file")
local lists = require("holt.util.lists")
local no_effect = require("holt.cli.lib.no_effect")
local options = require("holt.util.options")
local questions = require("holt.control.questions")
local tables = require("holt.util.tables")
local term = require("holt.cli.lib.term")

local M = {}

M.EXIT = { no_quorum = 3, timeout = 4, unknown = 6, no_responder = 7 }
M.TIMEOUT = 5 -- seconds, where the user gave none
M.BUSY = "the node is busy or paused (holt tasks shows what it runs)"
local PATIENCE = 10 -- seconds in addition to the time-out of the operation, where the user gave none
local GRACE = 1 -- the same, where the user gave one and the node has shown that it is not busy
local CALL = 5 -- seconds until a node has taken a call
local SLOW = 1 -- seconds without an answer until a verb looks for the reason
local SERVICES = "/run/holt/" -- The packaged service holt@NAME has its socket at NAME/control in this directory.

M.CLUSTER = { "cluster", key = "cluster_name", value = "NAME",
  help = "ignore the nodes of any other cluster (env: HOLT_CLUSTER_NAME, when connecting to a member)" }

---The flags of a verb that asks a node: the common ones and its own.
function M.flags(...)
  local list = {
    { "node", "n", value = "NAME", help = "name of the node to use; optional if only one node is running (env: HOLT_NAME)" },
    { "control", value = "PATH", help = "select the node by its control socket instead (env: HOLT_CONTROL)" },
    { "timeout", value = "SECONDS", help = "how long to wait for the result (default: 5)", kind = "seconds" },
    M.CLUSTER,
  }
  return table.move({ ... }, 1, select("#", ...), #list + 1, list)
end

---The flags with which a verb works from another machine.
M.REMOTE = {
  { "connect", value = "ADDRESS", help = "connect to a member at host:port instead, from any machine; may be repeated (env: HOLT_CONNECT)",
    is_repeatable = true, default = {} },
  { "keys", value = "FILE", help = "with --connect: use TLS, with the keys in this PEM file (env: HOLT_KEYS)" },
  { "secret-file", value = "FILE", help = "with --connect: file with the shared secret (env: HOLT_SECRET)" },
  { "channel", value = "NAME", help = "with --connect: the network name that the members set with --channel (env: HOLT_CHANNEL)" },
  { "transport", value = "NAME", help = "with --connect: tcp, tls or unix (env: HOLT_TRANSPORT)", values = { "tcp", "tls", "unix" } },
  { "proxy", value = "URL", help = "with --connect wss://: HTTP proxy (env: HOLT_PROXY, https_proxy)" },
  { "https-authority", value = "FILE", help = "with --connect wss://: CA certificates to trust (env: HOLT_HTTPS_AUTHORITY)" },
}

---As `flags`, for a verb that takes --connect too.
---@param ... holt.Flag
---@return holt.Flag[]
function M.remote_flags(...)
  return lists.joined(M.flags(...), M.REMOTE)
end

---The flags with which an operator asks a named node over links. The verb's operations need `is_remote`.
M.OPERATOR = {
  { "connect", key = "via", value = "ADDRESS", is_repeatable = true,
    help = "reach a remote node through any node at host:port; the target must run with --admin; may be repeated" },
  { "frame-max", value = "BYTES", kind = "integer", help = "with --connect: message size limit of a relaying node, if below 512 KiB" },
  { "keys", value = "FILE", help = "with --connect: the operator's TLS keys (env: HOLT_KEYS)" },
  { "secret-file", value = "FILE", help = "with --connect: file with the nodes' shared secret (env: HOLT_SECRET)" },
  { "channel", value = "NAME", help = "with --connect: the network name that the nodes set with --channel (env: HOLT_CHANNEL)" },
  { "proxy", value = "URL", help = "with --connect wss://: HTTP proxy (env: HOLT_PROXY, https_proxy)" },
  { "https-authority", value = "FILE", help = "with --connect wss://: CA certificates to trust (env: HOLT_HTTPS_AUTHORITY)" },
}

---As `flags`, with those of an operator.
---@param ... holt.Flag
---@return holt.Flag[]
function M.operator_flags(...)
  return lists.joined(M.flags(...), M.OPERATOR)
end

---Take the node's name from an argument.
---@param values table
---@param name string|nil
function M.name_node(values, name)
  if name and (values.node or name) ~= name then
    term.stop(2, "both '%s' and --node %s name the node; give one of them", name, values.node)
  end
  values.node = name or values.node
end

---Stop the verb if it has an operator's keys and no address, since it would ask a node of this machine.
---@param values table
function M.check_operator(values)
  if values.keys and not values.via then
    term.stop(2, "--keys requires --connect ADDRESS; leave it out to ask a node of this machine")
  end
end

local LINK_FLAGS = { "keys", "secret-file", "channel", "transport", "proxy", "https-authority", "frame-max" }

---Warn of the flags for --connect, when the command asks nodes of this machine.
---@param values table
function M.warn_of_link_flags(values)
  no_effect.warn(values, LINK_FLAGS, "without --connect: a local node is asked through its control socket, with all its permissions")
end

-- The exit codes for no quorum and no responder say that nothing was done, so the error of a handler that has run gets neither.
---@param err holt.Error
---@return integer exit
local function exit_of_answer(err)
  local invites_repeat = err.code == "no_quorum" or err.code == "no_responder"
  if invites_repeat and err.may_have_run then
    return 1
  end
  return M.EXIT[err.code] or 1
end

---@param err holt.Error Of --connect.
---@return integer exit
function M.exit_of(err)
  if err.code == "invalid" then
    return 2
  end
  return exit_of_answer(err)
end

---After a read without --local has failed for lack of a quorum, name that flag.
---@param values table
---@param exit integer|nil
function M.advise_local(values, exit)
  if exit == M.EXIT.no_quorum and not values["local"] then
    term.say("--local reads a member's own state without a quorum; that state may be stale")
  end
end

---The flags that limit a verb to some of the nodes that run here. Their variables limit every verb that looks for nodes.
M.SOCKETS = { "sockets", value = "FOLDER", help = "find only nodes whose control socket is in this directory (env: HOLT_SOCKETS)" }
M.TOPOLOGY = { "topology", "t", value = "FILE", help = "find only nodes that were started from this topology file (env: HOLT_TOPOLOGY)" }

-- A variable of the environment; an empty one counts as unset.
local function from_environment(name)
  local text = os.getenv(name)
  return text ~= "" and text or nil
end

---The node that the flags and the environment name, as a control socket or a node name.
---@param values table
---@return string|nil path
---@return string|nil name
function M.wanted(values)
  local path = values.control
  if not path and not values.node then
    path = from_environment("HOLT_CONTROL")
    path = path ~= "none" and path or nil
  end
  return path, values.node or from_environment("HOLT_NAME")
end

---The folder of sockets and the topology file that the search for nodes is limited to.
---@param values table
---@return string|nil folder
---@return string|nil file
function M.limits(values)
  return values.sockets or from_environment("HOLT_SOCKETS"), values.topology or from_environment("HOLT_TOPOLOGY")
end

---Where nodes were looked for, for a message.
---@param values table
---@return string
function M.where(values)
  local folder, file = M.limits(values)
  local text = "here"
  if values.cluster_name then
    text = ("here in the cluster '%s'"):format(values.cluster_name)
  end
  if file then
    text = text .. " from " .. file
  end
  if folder then
    text = text .. " with a socket in " .. folder
  end
  return text
end

-- Those of the nodes that were started from this file; the connections to the others are closed. Also whether one did not tell.
local function started_from(file, list, timeout, keeps_silent)
  local wanted, tasks, kept, has_doubt = core.real_path(file) or file, {}, {}, false
  for i, found in ipairs(list) do
    tasks[i] = core.go(found.client.request, found.client, { op = "eval", code = questions.TOPOLOGY_OF }, timeout or CALL)
  end
  for i, found in ipairs(list) do
    local _, answer, err = tasks[i]:join()
    if err and keeps_silent then
      found.is_silent = err.code == "timeout"
      kept[#kept + 1], err = found, nil
    elseif answer and answer[1] == wanted then
      kept[#kept + 1] = found
    else
      found.client:close()
    end
    if err then
      term.say("%s is skipped, because asking it for its topology file failed: %s", found.name, tostring(err))
      has_doubt = true
    end
  end
  return kept, has_doubt
end

---Why --cluster rules a node out; nil if it does not.
---@param client holt.ControlClient
---@param values table
---@return holt.Error|nil err With the code `foreign` if the node has answered.
local function check_cluster(client, values)
  local status, err = client:request({ op = "status" }, values.timeout or CALL)
  if err then
    return errors.new(err.code, "the node does not tell its cluster: " .. err.message)
  end
  local name = status.cluster and status.cluster.name
  if name ~= values.cluster_name then
    local found = name and ("the cluster '%s'"):format(name) or "no cluster"
    return errors.new("foreign", ("%s belongs to %s, but --cluster names '%s'"):format(status.name, found, values.cluster_name))
  end
end

-- As `started_from`, for the cluster that --cluster names.
local function of_cluster(list, values)
  local tasks, kept, has_doubt = {}, {}, false
  for i, found in ipairs(list) do
    tasks[i] = core.go(check_cluster, found.client, values)
  end
  for i, found in ipairs(list) do
    local _, err = tasks[i]:join()
    if err then
      found.client:close()
    else
      kept[#kept + 1] = found
    end
    if err and err.code ~= "foreign" then
      term.say("%s is left out: %s", found.name, tostring(err))
      has_doubt = true
    end
  end
  return kept, has_doubt
end

-- The connection to a node that was not searched for, unless --cluster rules it out.
local function if_of_cluster(values, client, ...)
  local err = client and values.cluster_name and check_cluster(client, values)
  if err then
    client:close()
    return nil, tostring(err), M.EXIT[err.code] or 1
  end
  return client, ...
end

---@class holt.Running
---@field name string
---@field path string
---@field client holt.ControlClient
---@field is_silent? boolean It has not told its topology file in time.

---The nodes of the packaged service that answer, of this name or all.
---@param name string|nil
---@return holt.Running[]
---@return string|nil problem Why a service cannot be reached, which is usually a missing permission.
local function running_services(name)
  local list, problem = {}, nil
  for _, entry in ipairs(files.list(SERVICES) or {}) do
    if not name or entry == name then
      local path = SERVICES .. entry .. "/control"
      local client, err = control.connect(path, CALL)
      if client then
        list[#list + 1] = { name = entry, path = path, client = client }
      elseif err.code == "permission" then
        problem = path .. ": permission denied; run this command with sudo"
      elseif err.code ~= "not_found" and err.code ~= "connection_refused" then
        problem = ("%s: %s"):format(path, tostring(err))
      end
    end
  end
  return list, problem
end

---The nodes that run here and answer, of this name or all, in the order in which places are looked at. Sockets of killed nodes are
---removed, unless the command names a node: it may be polling for a restart, and could remove the new socket in place of the old one.
---With the flag `finds_services`, if no node is found, also search /run/holt. Only read-only commands set this.
---@param name string|nil
---@param values? table Flags: sockets, topology, timeout. With `keeps_silent`, a node that does not tell its topology file is kept.
---@return holt.Running[]
---@return string|nil problem Why an existing node cannot be reached.
---@return boolean has_doubt A node is left out that may belong to the topology file.
function M.running(name, values)
  values = values or {}
  local folder, file = M.limits(values)
  local list, problem = {}, nil
  local names_node = name or select(2, M.wanted(values))
  for _, found in ipairs(core.control_find(name, folder)) do
    local client, err = control.connect(found.path, CALL)
    if client then
      found.client = client
      list[#list + 1] = found
    elseif err.code == "connection_refused" then
      if not names_node then
        os.remove(found.path) -- if the node is alive after all, it creates the socket again
      end
    elseif err.code ~= "not_found" then
      problem = ("%s: %s"):format(found.path, tostring(err))
    end
  end
  local is_limited = folder or file
  if values.finds_services and not is_limited and not list[1] and not problem then
    list, problem = running_services(name)
  end
  local has_doubt = false
  if file then
    list, has_doubt = started_from(file, list, values.timeout, values.keeps_silent)
  end
  if values.cluster_name then
    local kept, is_unsure = of_cluster(list, values)
    return kept, problem, has_doubt or is_unsure
  end
  return list, problem, has_doubt
end

-- The names of the nodes; and the paths of nodes that share a name.
local function names_of(list)
  local count, names = {}, {}
  for _, found in ipairs(list) do
    count[found.name] = (count[found.name] or 0) + 1
  end
  for i, found in ipairs(list) do
    names[i] = count[found.name] == 1 and found.name or ("%s at %s"):format(found.name, found.path)
  end
  table.sort(names)
  return table.concat(names, ", ")
end

---Print which nodes have the same name.
---@param list holt.Running[]
local function tell_namesakes(list)
  local by_name = {}
  for _, found in ipairs(list) do
    by_name[found.name] = by_name[found.name] or {}
    table.insert(by_name[found.name], found)
  end
  for name, same in pairs(by_name) do
    if #same > 1 then
      term.say("%d nodes called %s run here: %s; choose one with --control PATH", #same, name, names_of(same))
    end
  end
end

-- The connection to one of the running nodes, by default the first; those to the others are closed.
local function choose(list, chosen)
  chosen = chosen or list[1]
  for _, found in ipairs(list) do
    if found ~= chosen then
      found.client:close()
    end
  end
  return chosen.client
end

local function client_by_path(path)
  local client, err = control.connect(path, CALL)
  if client then
    return client
  end
  local is_absent = err.code == "not_found" or err.code == "connection_refused"
  local hint = is_absent and "; is it started? --control takes the path of the node's socket, --node the node's name" or ""
  return nil, ("no node answers at %s: %s%s"):format(path, tostring(err), hint), 1
end

-- The control socket of the packaged service of this name, if it exists or its directory is closed to this user.
---@param name string
---@return string|nil path
local function service_socket(name)
  if not lists.find(files.list(SERVICES) or {}, name) then
    return nil
  end
  local path = SERVICES .. name .. "/control"
  local status, err = files.stat(path)
  if status or assert(err).code == "permission" then
    return path
  end
end

-- No node of this name was found: the one that was probably meant, or those that run.
local function absence(name, values)
  local names, list = {}, M.running(nil, values)
  for i, found in ipairs(list) do
    names[i] = found.name
    found.client:close()
  end
  if values.cluster_name then
    return ("no node '%s' runs %s; holt status --node %s shows its cluster"):format(name, M.where(values), name)
  end
  local service_path = service_socket(name)
  if service_path then
    return ("no node '%s' of yours runs here; for the packaged service holt@%s, give --control %s instead of the name"):format(name, name,
      service_path)
  end
  local near = options.nearest(name, names)
  return ("no node '%s' runs here; %s"):format(name, near and ("did you mean '%s'?"):format(near)
    or #list > 0 and "there are: " .. names_of(list)
    or ("is it started? --node takes the node's name, --control the path of its socket%s"):format(
      M.where(values) == "here" and "" or "; only nodes " .. M.where(values) .. " are considered"))
end

local function client_by_name(name, values)
  local list, problem = M.running(name, values)
  if #list == 0 and problem then
    return nil, ("node %s does not answer at %s"):format(name, problem), 1
  elseif #list == 0 then
    return nil, absence(name, values), 1
  end
  if #list > 1 then
    term.say("warning: %d nodes called %s run here: %s; using the one at %s. To use another, give --control PATH instead of the name",
      #list, name, names_of(list), list[1].path)
  end
  return choose(list)
end

---@param values table
---@param given string The addresses, with commas or spaces between them.
---@param is_for_subjects? boolean
---@return holt.ControlClient|nil
---@return string? problem
---@return integer? exit
local function client_by_address(values, given, is_for_subjects)
  local addresses = lists.matches(given, "[^,%s]+")
  if values.node or values.control or not addresses[1] then
    return nil, addresses[1] and "give only one of --connect, --node and --control" or "--connect needs an address, such as host:7001", 2
  end
  local client, err = require("holt.cli.lib.ask.remote").client(values, addresses, is_for_subjects)
  if not client then
    return nil, tostring(err), M.exit_of(err)
  end
  return client
end

---@param values table
---@param list holt.Running[] Several nodes.
---@param is_complete boolean No node that runs here is missing from the list.
---@return holt.ControlClient|nil
---@return string? problem
---@return integer? exit
local function client_among(values, list, is_complete)
  local may_choose = values.takes_any_member and is_complete and not from_environment("HOLT_CONNECT")
  local member, silent = nil, {}
  if may_choose then
    member, silent = any_member(list, values.timeout or CALL)
  end
  if not member then
    choose(list):close()
    local reason = silent[1] and (", and %s did not answer"):format(table.concat(silent, ", ")) or ""
    return nil, ("which node? %s run here%s; give --node NAME, or --control PATH"):format(names_of(list), reason), 2
  end
  term.say("asking the member %s; --node NAME chooses another node", member.name)
  values.control = member.path -- The command's further requests go to the same member.
  return choose(list, member)
end

---A connection to the chosen node; or nil, the message, and the exit code. HOLT_CONNECT may be meant for a node that runs here, so it
---counts only where none does.
---@param values table Flags. With `takes_any_member`, all members of a cluster give the same answer.
---@param is_for_subjects? boolean With --connect, the verb can do without shared objects.
---@return holt.ControlClient|nil
---@return string? problem
---@return integer? exit
function M.client(values, is_for_subjects)
  local path, name = M.wanted(values)
  local addresses = values.connect and from_environment("HOLT_CONNECT")
  if values.via then
    local client, err = require("holt.cli.lib.ask.operator").client(values, values.timeout or M.TIMEOUT)
    return if_of_cluster(values, client, err and tostring(err), err and M.exit_of(err))
  elseif values.connect and values.connect[1] then
    return client_by_address(values, table.concat(values.connect, ","), is_for_subjects)
  elseif path then
    M.warn_of_link_flags(values)
    no_effect.warn(values, { "node" }, "with --control, which selects the node")
    return if_of_cluster(values, client_by_path(path))
  elseif name then
    M.warn_of_link_flags(values)
    return client_by_name(name, values)
  end
  local list, unreachable, has_doubt = M.running(nil, values)
  if #list > 0 then
    M.warn_of_link_flags(values)
  end
  if #list == 1 then
    if addresses then
      term.say("warning: asking the local node %s, although HOLT_CONNECT is set; give --node or --connect", list[1].name)
    end
    return choose(list)
  elseif #list == 0 and addresses then
    return client_by_address(values, addresses, is_for_subjects)
  elseif #list == 0 then
    return nil, ("which node? none of your nodes was found running %s; give --node NAME, or --control PATH%s"):format(M.where(values),
      values.connect and ", or --connect HOST:PORT" or ""), 2
  end
  return client_among(values, list, not (unreachable or has_doubt))
end

---The same, but it stops the verb if there is none.
---@param values table
---@param is_for_subjects? boolean
---@return holt.ControlClient
function M.connect(values, is_for_subjects)
  local client, problem, exit = M.client(values, is_for_subjects)
  return client or term.stop(exit or 1, "%s", problem)
end

---Whether a node answers at all within this time; nil and the error when not.
---@param client holt.ControlClient
---@param timeout number
---@return boolean|nil
---@return holt.Error?
function M.answers(client, timeout)
  if client.is_operator then -- The node has answered the handshake.
    return true
  end
  local _, err, has_answered = client:request({ op = "eval", code = questions.PING }, timeout)
  if err and not has_answered then
    return nil, err
  end
  return true
end

---Ask within the time that the user gave. The node keeps the time-out of an operation itself, and then tells how it ended. A busy node does
---neither: so it is asked only if it answers a trifle before.
---@param client holt.ControlClient
---@param values table
---@param request table
---@param grace? number Seconds that the answer may come later than the time-out; 1.
---@return any answer
---@return holt.Error? err
---@return boolean? has_answered The error is the node's own answer.
---@return boolean? was_asked Else the node has done nothing.
function M.request(client, values, request, grace)
  local patience = PATIENCE
  if values.timeout then
    local before = core.now()
    local ok, err = M.answers(client, values.timeout)
    if not ok then
      return nil, err, false, false
    end
    request.timeout = math.max(0.001, values.timeout - (core.now() - before))
    patience = grace or GRACE
  end
  local answer, err, has_answered = client:request(request, (request.timeout or M.TIMEOUT) + (request.wait or 0) + patience)
  return answer, err, has_answered, true
end

---Why there was no answer.
---@param err holt.Error
---@return string
function M.silence(err)
  local by_code = err.code == "timeout" and M.BUSY or "the node ended"
  return rawget(err, "silence") or by_code
end

-- There was no answer: the message for that case, and the exit code.
local function lost_answer(err, changes)
  local why = M.silence(err)
  if changes then
    return ("no answer: %s; whether it was done is unknown, check before you try again [unknown]"):format(why), M.EXIT.unknown
  end
  return ("no answer: %s [%s]"):format(why, err.code), M.EXIT[err.code] or 1
end

---After a moment, say where Lua holds the loop of the node, if it does. The node answers that on a second connection.
---@param path string Of the control socket.
local function explain_wait(path)
  core.sleep(SLOW)
  local client = control.connect(path, CALL)
  if not client then
    return
  end
  local _ <close> = defer(client.close, client)
  local answer = client:request({ op = "node_tasks" })
  if answer and answer.held then
    local frame = answer.groups[1].stack[1]
    local place = frame and " at " .. frame.place or ""
    term.say("waiting for %s, which is busy: its Lua has computed for %.1f s%s without yielding (holt tasks shows the stack)",
      path, answer.held, place)
  end
end

---Ask over a connection, and close it: the answer; or nil, the message, and the exit code.
---@param client holt.ControlClient
---@param values table
---@param request table
---@param changes? boolean It is more than a question.
---@return any answer
---@return string? problem
---@return integer? exit
function M.question(client, values, request, changes)
  local is_local = (client.path or "") ~= ""
  local explaining = values.explains_wait and is_local and core.go_quiet(explain_wait, client.path)
  local answer, err, has_answered, was_asked = M.request(client, values, request)
  if explaining then
    explaining:cancel()
  end
  client:close()
  if answer ~= nil or not err then
    return answer
  elseif has_answered then
    local message = tostring(err):gsub("err:outcome%(timeout%) waits for the answer", "check before you try again")
    if err.code == "invalid" and err.message:find("^there is no method") then
      message = "this node runs an older release of holt, which lacks the command; upgrade the node, or ask another one: " .. message
    end
    return nil, message, exit_of_answer(err)
  end
  return nil, lost_answer(err, changes and was_asked)
end

---Ask all nodes that run here, in parallel; prints which do not answer.
---@param values table
---@param request table
---@return any[] answers
---@return integer asked
---@return holt.Running[] silent Those whose time was up.
function M.ask_all(values, request)
  local list, tasks, silent = {}, {}, {}
  M.warn_of_link_flags(values)
  local running, problem = M.running(nil, values)
  if problem then
    term.say("%s", problem)
  end
  tell_namesakes(running)
  for i, found in ipairs(running) do
    tasks[i] = core.go(function()
      local answer, why, exit
      if found.is_silent and request.op == "eval" then -- It has had its time for such a question.
        why, exit = ("no answer: %s [timeout]"):format(M.BUSY), M.EXIT.timeout
      else
        answer, why, exit = M.question(found.client, values, tables.merged(request))
      end
      if answer then
        list[#list + 1] = answer
      else
        term.say("%s: %s", found.name, why)
      end
      if exit == M.EXIT.timeout then
        silent[#silent + 1] = found
      end
    end)
  end
  for _, task in ipairs(tasks) do
    task:join()
  end
  return list, #running, silent
end

---Ask the chosen node, and return the answer; or print the failure and return nil and the exit code.
---@param values table
---@param request table
---@param changes? boolean It is more than a question.
---@return any answer
---@return integer? exit
---@return string? problem The text that was printed.
function M.ask(values, request, changes)
  local client, problem, code = M.client(values)
  local answer
  if client then
    answer, problem, code = M.question(client, values, request, changes)
  end
  if problem then
    term.say("%s", problem)
    return nil, code, problem
  end
  return answer
end

---The same, but a failure stops the verb.
---@param values table
---@param request table
---@param changes? boolean
---@return any answer
function M.must_ask(values, request, changes)
  local answer, exit = M.ask(values, request, changes)
  return answer or error({ exit = exit }, 0)
end

return M
