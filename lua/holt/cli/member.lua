--- holt member: the members of a running node's cluster, its quota, hold and scrub. The exit codes are those of holt.cli.lib.objects.
local asking = require("holt.cli.lib.ask")
local defaults = require("holt.util.defaults")
local json = require("holt.json")
local lists = require("holt.util.lists")
local settings = require("holt.cluster.settings")
local sizes = require("holt.util.sizes")
local status = require("holt.cli.status")
local term = require("holt.cli.lib.term")

local QUOTAS = settings.RULES.max_state_bytes
local LIST_TIMEOUT = 1 -- seconds for the list of members, which a removal needs only for its warning
local JSON = { "json", help = "print the result as JSON" }

-- The bytes of a quota, 0 for "auto"; or nil and what is wrong.
local function quota_of(text)
  local bytes = sizes.parse(text)
  if text == "auto" then
    return 0
  elseif not bytes then
    return nil, "is not a size; write it as 512MiB, 2GB or a number of bytes, or auto"
  elseif bytes < QUOTAS.min then
    return nil, "is too small; a quota has at least " .. sizes.text(QUOTAS.min)
  elseif bytes > QUOTAS.max then
    return nil, "is too large; a quota has at most " .. sizes.text(QUOTAS.max)
  end
  return math.floor(bytes)
end

local function warn_of_quota(cluster)
  if cluster.max_state_bytes < cluster.state_bytes then
    term.say("warning: the quota is below the current size of the state: writes that grow the state fail until you remove data")
  end
  if cluster.max_state_bytes > cluster.own_max_state_bytes then
    term.say("warning: this member allows %s, limited by its memory or its option max_state_bytes; make sure that all members have the "
      .. "memory for this quota", sizes.text(cluster.own_max_state_bytes))
  end
end

local function run_quota(values, size)
  local bytes, problem
  if size then
    bytes, problem = quota_of(size)
  end
  if problem then
    term.stop(2, "member quota: '%s' %s", size, problem)
  end
  local cluster = asking.must_ask(values, { op = "object", method = "quota", bytes = bytes, needs_caller = true }, size ~= nil)
  term.print(values.json and assert(json.encode(cluster)) or status.quota_line(cluster))
  if size then
    warn_of_quota(cluster)
  end
  return 0
end

local function run_lift_hold(values, extra)
  if extra then
    term.stop(2, "member lift-hold: '%s' is one argument too many; the hold is lifted for the whole cluster", extra)
  end
  local answer = asking.must_ask(values, { op = "object", method = "lift_hold", needs_caller = true }, true)
  term.print(values.json and assert(json.encode(answer)) or ("the cluster has version %d"):format(answer.version))
  return 0
end

local function run_scrub(values, extra)
  if extra then
    term.stop(2, "member scrub: '%s' is one argument too many; all members scrub their data directories", extra)
  end
  values.timeout = values.timeout or defaults.scrub.timeout
  local answer = asking.must_ask(values, { op = "object", method = "scrub", needs_caller = true }, true)
  term.print(values.json and assert(json.encode(answer)) or ("scrubbed: " .. table.concat(answer.members, ", ")))
  return 0
end

-- Whether the asked node is the member of that name, or is connected to it. The request that follows reports any failure.
local function is_connected(client, name)
  local members = client:request({ op = "object", method = "member" }, LIST_TIMEOUT)
  local member = lists.find_by(members or {}, "name", name)
  return member ~= nil and member.linked
end

local function run_remove(values, name)
  local client = asking.connect(values)
  local is_running = is_connected(client, name)
  local request = { op = "object", method = "member", action = "remove", name = name, needs_caller = true }
  local _, problem, code = asking.question(client, values, request, true)
  if problem then
    term.stop(code or 1, "%s", problem)
  elseif is_running then
    term.say("warning: %s was removed, but a running node joins again; to remove it permanently, stop it and repeat this command", name)
  end
  return 0
end

local MEMBER_ACTIONS = { remove = true, transfer = true, quota = true, ["lift-hold"] = true, scrub = true }

return {
  name = "member",
  usage = "holt member [NODE] [remove NAME | transfer [NAME] | quota [SIZE] | lift-hold | scrub] [options]",
  summary = "List and manage the members of a cluster. `remove` removes a member that has stopped permanently. `transfer` transfers "
    .. "leadership. `quota` shows or sets the memory quota for shared objects. `lift-hold` completes an upgrade that was started with "
    .. "--hold-version. `scrub` erases deleted data from the members' disks.",
  examples = {
    { "holt member --node n1", "list the members" },
    { "holt member remove n3 --node n1", "remove n3; stop it first, because a running node rejoins immediately with a new id" },
    { "holt member transfer n2 --node n1", "make n2 the leader" },
    { "holt member quota 2GiB --node n1", 'let shared objects use 2 GiB of memory; "auto" derives it from the memory of the voters again' },
    { "holt member lift-hold --node n1", "end the hold of an upgrade, so that the cluster takes the newest version" },
    { "holt member scrub --node n1", "make all members rewrite their snapshot and drop their older log; waits up to 60 seconds" },
    { "holt member n1 remove n3 --connect office:7001 --keys ops.keys",
      "send the command to n1 from another machine; NODE requires --connect" },
  },
  flags = asking.operator_flags(JSON),
  arguments = { min = 0, max = 3, names = "[remove NAME | transfer [NAME] | quota [SIZE] | lift-hold | scrub]" },
  run = function(values, arguments)
    asking.check_operator(values)
    if values.via and not (values.node or MEMBER_ACTIONS[arguments[1]]) then
      values.node = table.remove(arguments, 1)
    end
    local action = arguments[1]
    if arguments[3] then
      term.stop(2, "member: '%s' is one argument too many; see holt member --help", arguments[3])
    elseif action == "quota" then
      return run_quota(values, arguments[2])
    elseif action == "lift-hold" then
      return run_lift_hold(values, arguments[2])
    elseif action == "scrub" then
      return run_scrub(values, arguments[2])
    elseif action and not MEMBER_ACTIONS[action] then
      local actions = "remove NAME, transfer [NAME], quota [SIZE], lift-hold, scrub"
      term.stop(2, "member: there is no action '%s'; there are: %s. Choose a local node with --node", action, actions)
    elseif action == "remove" and not arguments[2] then
      term.stop(2, "member remove: give the name of the member to remove")
    elseif action == "remove" then
      return run_remove(values, arguments[2])
    end
    local request = { op = "object", method = "member", action = action, name = arguments[2], needs_caller = true }
    local list = asking.must_ask(values, request, action ~= nil)
    if not action and #list == 0 then
      term.say("this node is not a member yet: its cluster is not bootstrapped, or it is still joining; holt status says what it waits for")
    end
    for _, member in ipairs(action and {} or list) do
      term.print(values.json and assert(json.encode(member)) or status.member_line(member))
    end
    return 0
  end,
}
