--- holt get, set, remove, push, pop, keys, destroy: a running node's shared objects, from the shell. Exit codes:
-- 0 done, 1 failed or not there, 2 usage, 3 no quorum, 4 time-out, 6 outcome unknown.
-- @module holt.cli.lib.objects
local as_line = require("holt.util.show").line
local core = require("holt.core")
local jobs = require("holt.cli.lib.terminal.jobs")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")
local wide = require("holt.util.wide")

local M = {}

local KEY_JSON = { "json-key", help = "parse the key as JSON instead of a string, so that 7 is a number" }
M.KEY_JSON = KEY_JSON

-- An argument of the command line: decoded if it is JSON, else the text itself; nil and a message for a number that would be rounded.
-- With `what`, the argument's name, a text that looks like JSON gets a warning.
function M.value_of(text, what)
  local value, err = json_reader.decode(text)
  if err then
    if what and text:find("^%s*[{[]") then
      term.say("warning: %s is not valid JSON (%s), and is used as a string; fix it, or give --text", what, err.message)
    end
    return text
  end
  err = wide.problem(text)
  if err then
    return nil, err.message .. ", or give --text"
  end
  return value
end

-- With --json-key, decode the key in a field of the request. Returns what is wrong with it.
local function read_key(request, field, values, prefix)
  local text, err = request[field], nil
  if text and values.json_key then
    request[field], err = json_reader.decode(text)
    err = err or wide.problem(text)
  end
  return err and ("%s--json-key: %s"):format(prefix, tostring(err))
end
M.read_key = read_key

local function show(value, is_json)
  if type(value) == "string" and not is_json then
    term.print(value)
  else
    term.print(assert(core.json_encode_sorted(value)))
  end
end

-- Print { found, value }; 1 where nothing is.
local function show_found(values, answer, missing, ...)
  if answer.found then
    show(answer.value, values.json)
    return 0
  end
  term.say(missing, ...)
  return 1
end

local function show_entry(answer, values, request)
  local key = request.key
  local is_doubtful = key and not values.json_key and type(M.value_of(key)) ~= "string"
  local shown = key or "its head"
  if values.json_key and key ~= nil then
    shown = json.encode(key) or shown
  end
  return show_found(values, answer, is_doubtful and "'%s' has nothing under the text '%s'; for a key of another type, give --json-key"
    or "'%s' has nothing under %s", request.name, shown)
end

local JSON = { "json", help = "print the result as JSON, even if it is a string" }

M.get = verbs.new("get", {
  summary = "Read a value from a shared object. The command prints a map's value, a record's field, a queue's first item, or a counter's "
    .. "value.",
  examples = {
    { "holt get stock apple --node n1", "print the value of the key apple" },
    { "holt get stock apple --connect 192.0.2.1:7001 --keys cron.keys", "read the value from another machine" },
    { "holt get conf --node n1", "print all fields of a record" },
    { "holt get jobs --node n1 --local", "print a queue's first item from this node's local state" },
  },
  flags = { KEY_JSON, JSON },
  prepare = function(request, values)
    return read_key(request, "key", values, "get: ")
  end,
  show = show_entry,
})

-- `holt set COUNTER NUMBER`: the number stands in the place of the key. Returns what is wrong with it.
local function prepare_counter(request, values)
  local number = M.value_of(request.key)
  if math.type(number) ~= "integer" or values.text or values.json_key then
    return "set: give OBJECT KEY VALUE, or a counter and a 64-bit integer"
  end
  request.method, request.key, request.value = "counter_set", nil, number
end

M.set = verbs.new("set", {
  summary = "Set a key in a map or record, or set a counter. A VALUE that is not valid JSON is stored as a string.",
  examples = {
    { "holt set stock apple 10 --node n1", "store a number" },
    { "holt set stock pear '{\"qty\": 3}' --node n1", "store a table" },
    { "holt set stock plum 'a text' --node n1", "store a string" },
    { "holt set visits 0 --node n1", "set a counter, which takes no key" },
  },
  flags = { KEY_JSON, { "text", help = "treat the value as a string, even if it is valid JSON" } },
  prepare = function(request, values)
    if not request.value then
      return prepare_counter(request, values)
    end
    local problem = read_key(request, "key", values, "set: ")
    if problem or values.text then
      return problem
    end
    request.value, problem = M.value_of(request.value, "the value")
    return problem and "set: " .. problem
  end,
  show = verbs.silent,
})

M.remove = verbs.new("remove", {
  summary = "Remove a key from a map, or a field from a record. Exits with 1 if it does not exist.",
  examples = { { "holt remove stock apple --node n1", "remove one entry; to delete the whole map, use holt destroy" } },
  flags = { KEY_JSON, { "json", help = "print the removed value as JSON" } },
  prepare = function(request, values)
    return read_key(request, "key", values, "remove: ")
  end,
  show = function(answer, values, request)
    if values.json or not answer.found then
      return show_entry(answer, values, request)
    end
  end,
})

M.push = verbs.new("push", {
  summary = "Append items to a queue atomically. An ITEM that is not valid JSON is stored as a string.",
  examples = { { "holt push jobs '{\"id\": 1}' '{\"id\": 2}' --node n1", "append two items" } },
  flags = { { "text", help = "treat items as strings, even if they are valid JSON" } },
  prepare = function(request, values, arguments)
    request.values = table.move(arguments, 2, #arguments, 1, json.array())
    for i, text in ipairs(values.text and {} or request.values) do
      local item, problem = M.value_of(text, "item " .. i)
      if problem then
        return ("push: item %d: %s"):format(i, problem)
      end
      request.values[i] = item
    end
  end,
  show = verbs.silent,
})

M.pop = verbs.new("pop", {
  summary = "Remove the first item from a queue and print it. Exits with 1 if there is no item to take.",
  examples = {
    { "holt pop jobs --node n1", "take the first item, which removes it for all nodes" },
    { "holt pop jobs --wait 30 --node n1", "wait up to 30 seconds for an item" },
  },
  flags = { { "wait", value = "SECONDS", help = "how long to wait for an item (default: 0)", kind = "seconds" }, JSON },
  prepare = function(request)
    request.needs_caller = true
  end,
  show = function(answer, values, request)
    return show_found(values, answer, "queue '%s' is empty", request.name)
  end,
})

M.keys = verbs.new("keys", {
  summary = "Print the keys of a map, the fields of a record or the events of an emitter; without a name, list all objects.",
  examples = {
    { "holt keys stock --node n1", "list the keys of a map, one per line" },
    { "holt keys orders --prefix ada/ --limit 10", "list the first ten keys with this prefix; use --after KEY for the next page" },
    { "holt keys --node n1", "list all objects with their type, size and name" },
  },
  flags = {
    { "prefix", value = "TEXT", help = "for a map: list only keys that start with TEXT, in ascending order" },
    { "after", value = "KEY", help = "for a map: list only keys after KEY, in ascending order; a numeric key needs --json-key" },
    { "limit", value = "COUNT", help = "for a map: list at most COUNT keys, in ascending order" },
    KEY_JSON,
    JSON,
  },
  prepare = function(request, values)
    if values.prefix or values.after or values.limit then
      local limit = values.limit and values.limit:find("^%d+$") and math.tointeger(tonumber(values.limit))
      request.method, request.prefix, request.after, request.limit = "key_range", values.prefix, values.after, limit
      return read_key(request, "after", values, "") or not request.name and "--prefix, --after and --limit need the name of a map"
        or values.limit and not limit and ("--limit takes a whole number of 0 or more, not '%s'"):format(values.limit) or nil
    end
  end,
  show = function(list, values, request)
    if #list == 0 and values.after and not values.json_key and type(M.value_of(values.after)) ~= "string" then
      term.say("'%s' has no key after the text '%s'; for a key of another type, give --json-key", request.name, values.after)
    end
    local is_for_people = core.is_terminal(1) and not values.json
    for _, item in ipairs(list) do
      if is_for_people and type(item) == "string" then
        term.print(as_line(item))
      elseif request.name or values.json then
        show(item, values.json)
      else
        term.print(("%-8s %8d  %s"):format(item.kind, item.size, jobs.text(item.name)))
      end
    end
  end,
})

M.destroy = verbs.new("destroy", {
  summary = "Delete a shared object and all its contents. The object can be of any type. Workflow runs that are waiting for jobs in a "
    .. "deleted queue fail, as they do after a purge. Exits with 1 if the object does not exist.",
  examples = {
    { "holt destroy stock --node n1", "delete a map and its entries, so that the name can be reused" },
    { "holt destroy lock:ledger --force --node n1", "delete a lock that is held; its holder finds out at the next renewal" },
  },
  flags = { { "force", help = "delete a lock even if it is held; delete a remote map without clearing its backing store" } },
  prepare = function(request, values)
    request.is_forced = values.force
  end,
  show = verbs.silent,
})

return M
