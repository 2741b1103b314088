--- What the verbs of holt journal share: their flags, opening the journal of a folder.
local config = require("holt.node.config")
local core = require("holt.core")
local data_owner = require("holt.cli.lib.data_owner")
local errors = require("holt.errors")
local exists = require("holt.util.paths").exists
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local node = require("holt.node")
local progress_bar = require("holt.util.progress")
local payloads = require("holt.journal.payloads")
local schemas = require("holt.schema")
local secret = require("holt.util.secret")
local term = require("holt.cli.lib.term")
local urls = require("holt.link.urls")

local M = {}

M.DEFAULT_NAME = "journal"
M.DEFAULT_CURSOR = "holt journal"

local CODECS = { "json", "msgpack", "raw" }

M.FOLDER = { "folder", value = "DIR", is_repeatable = true,
  help = "also search this directory for imports, after the schema's own directory" }

---Flags of every verb.
M.common = {
  { "data", key = "db", value = "FOLDER", help = "data directory; without one, the journal is temporary (in memory)" },
  { "name", value = "NAME", help = "name of the journal in the data directory (default: " .. M.DEFAULT_NAME .. ")" },
  { "schema", value = "FILE", help = ".proto file that defines the journal's messages (default: the stored schema)" },
  { "codec", value = "NAME", help = "use this codec instead of a schema: json, msgpack or raw", values = CODECS },
  M.FOLDER,
}
---The same of verbs that need a folder.
M.kept = { { "data", key = "db", value = "FOLDER", help = "data directory in which the journal is kept" }, table.unpack(M.common, 2) }
---Flags of those that talk to other holders.
M.links = {
  { "listen", value = "ADDRESS", help = "listen on [host:]port; may be repeated", is_repeatable = true },
  { "connect", value = "ADDRESS", help = "connect to [host:]port; may be repeated", is_repeatable = true },
  { "advertise", value = "ADDRESS", is_repeatable = true,
    help = "address at which other replicas can reach this one, announced in its EventPeer (default: the listen address)" },
  { "node", value = "NAME", help = "node name of this replica (default: a random name)" },
  { "retry", help = "keep retrying an address that is unreachable at startup" },
  { "keys", value = "FILE", help = "use TLS, with the certificate and key in this file (see holt keys)" },
  { "proxy", value = "URL", help = "HTTP proxy for wss:// addresses (default: from https_proxy and no_proxy)" },
  { "https-authority", value = "FILE", help = "CA certificates to trust for wss:// servers (default: the system's)" },
  { "secret-file", value = "FILE", help = "file with the nodes' shared secret, if they use one (env: HOLT_SECRET)" },
  { "insecure", help = "allow unencrypted listening on addresses that other machines can reach" },
}

---A complaint, and the exit code of this error.
---@param err any
---@return integer
function M.fail(err)
  local text = errors.is(err) and (err.message .. (err.hint and ("; " .. err.hint) or ""))
    or tostring(err):gsub("^[^:%s]+:%d+: ", "") -- the place is ours: what is wrong was typed
  term.say("%s", text)
  if errors.is(err) then
    return ({ schema = 5, schema_conflict = 5, timeout = 4, unknown = 6 })[err.code] or 1
  end
  return 1
end

-- Dial, and end with a complaint if the first attempt fails: a name mistyped shall not wait for ever.
local function dial(made, address, values)
  local peer = must(made:connect(address))
  local is_up = false
  peer:on("initialized", function()
    is_up = true
    term.note("connected to %s", address)
  end)
  peer:on("backoff", function(_, _, why)
    if not is_up and not values.retry then
      local text = why and why.message or "no answer"
      if not text:find("cannot connect", 1, true) then
        text = ("cannot connect to %s: %s"):format(address, text)
      end
      term.say("%s; start the other side first, or give --retry", text)
      core.exit(1)
    end
  end)
  return peer
end

-- A bare port is one of this machine.
local function addresses(list)
  for i, address in ipairs(list or {}) do
    list[i] = address:gsub("^%d+$", ":%0")
  end
  return list
end

local function give_up(made, err)
  made:close()
  if err.code == "locked" then
    err.hint = "or look at a copy of the folder that was made while no node had it open"
  end
  error(err, 0)
end

-- A name that was mistyped would make another, empty journal.
local function check_name(made, folder, name)
  local names, err = core.journal_names(made)
  if not names and err.code ~= "corrupt" then
    give_up(made, err)
  elseif not names or #names == 0 then
    return -- the opening makes a damaged folder anew
  elseif lists.find(names, name) then
    return
  end
  table.sort(names)
  give_up(made, errors.new("not_found", ("%s holds no journal '%s'; there are: %s"):format(folder, name, table.concat(names, ", ")), {
    hint = "give --name " .. names[1],
  }))
end

local function shared_secret(path)
  local text, err = secret.read("secret", { file = path })
  if not text then
    error(errors.new("invalid", tostring(err)), 0)
  end
  return text
end

local function begin(values, is_old)
  local schema = values.schema
  if schema and values.folder then
    schema = must(schemas.new(schema, { folders = values.folder }))
  end
  values.connect = values.connect and addresses(urls.split(values.connect, (config.resolve({}))))
  local made = node.new({
    name = values.node,
    data = values.db or false,
    listen = addresses(values.listen),
    advertise = values.advertise,
    insecure = values.insecure,
    keys = values.keys,
    proxy = values.proxy,
    https_authority = values.https_authority,
    secret = values.secret_file and shared_secret(values.secret_file),
    handler_warning = 0, -- about our own code, which nobody who reads it could change
  })
  if is_old then
    check_name(made, values.db, values.name or M.DEFAULT_NAME)
  end
  payloads.warns_of_custom_codec = schema ~= nil or values.codec ~= nil -- Either one replaces a custom codec.
  local is_live = values.is_live or false
  local log, err = made:journal(values.name or M.DEFAULT_NAME, {
    schema = schema,
    codec = values.codec,
    announce = is_live,
    redial = is_live,
  })
  if not log then
    give_up(made, err)
  end
  return log
end

local MISSING = "Missing schema: give the .proto file of its messages%s, or --codec json; with --data FOLDER it is saved for later runs"
local CUSTOM = "This journal has a custom codec, which only its script knows, so write the entries there with log:emit"

---Stop the verb with a message and its usage.
---@param verb holt.Verb
---@param format string
---@param ... any
function M.misuse(verb, format, ...)
  term.say(format, ...)
  term.usage(verb)
  error({ exit = 2 }, 0)
end

---Open a journal that takes lines of JSON: it must have a schema or a codec. One that would have neither is not begun.
---@param values table
---@param verb holt.Verb
---@return holt.Log
function M.typed(values, verb)
  local place = values.is_live and "" or " (--schema)"
  values.needs_stored = not values.schema and not values.codec
  if values.needs_stored and not (values.db and exists(values.db .. "/journal")) then
    M.misuse(verb, "%s" .. MISSING, values.db and values.db ~= "" and values.db .. " holds no journal yet. " or "", place)
  end
  local log = M.open(values, values.needs_stored, values.needs_stored and { not_found = MISSING:format(place) } or nil)
  if not log.codecs.is_typed then
    local problem = payloads.had_custom_codec(log) and CUSTOM or MISSING
    M.leave(log, 2)
    M.misuse(verb, problem, place)
  end
  return log
end

---Open the node and the journal that the flags name. With `is_old` the journal must exist. `hints`: what to do about an error,
---by code. Stops the verb if it cannot be opened.
---@param values table
---@param is_old boolean|nil
---@param hints table<string, string>|nil
---@return holt.Log
function M.open(values, is_old, hints)
  if values.db == "false" then
    values.db = nil
  end
  if is_old and not values.db then
    term.stop(2, "which journal? Give --data FOLDER")
  elseif values.db == "" then
    term.stop(2, "--data is empty; give the path of a data directory")
  elseif values.key and (#values.key == 0 or #values.key > 255) then
    term.stop(2, "--key takes a string of 1 to 255 bytes")
  elseif is_old and not exists(values.db .. "/journal") then
    term.stop(1, "%s holds no journal; give the data directory of the node or command that wrote it", values.db)
  end
  if values.db then
    data_owner.adopt(values.db)
  end
  local ok, log = pcall(begin, values, is_old)
  if not ok then
    if hints and errors.is(log) then
      log.hint = hints[log.code] or log.hint
    end
    local exit = M.fail(log)
    error({ exit = values.needs_stored and log.code == "not_found" and 2 or exit }, 0)
  end
  for _, address in ipairs(log.node:status().listen) do
    term.note("listening on %s", address)
  end
  return log
end

---What a reader gives, one after the other; in the place of an entry that cannot be read nil and its error, which has its
---`position`.
---@param reader holt.Reader|fun(): holt.Entry|nil
---@return fun(): boolean|nil, holt.Entry|nil, holt.Error|nil
function M.entries(reader)
  return function()
    local ok, entry = pcall(reader)
    if ok then
      return entry and true, entry
    elseif errors.is(entry) and entry.position then
      return true, nil, entry
    end
    error(entry, 0)
  end
end

---The position of the entry that is the `count`-th from the end, among those that are wanted.
---@param log holt.Log
---@param count integer
---@param only? string[]
---@param key? string
---@return integer
function M.start_of_newest(log, count, only, key)
  local first, next_one = core.journal_bounds(log[1])
  local width = math.max(count * 2, 64)
  while true do
    local from = math.max(first, next_one - width)
    local places = {}
    local reader <close> = log:read({ from = from, filter = only, key = key, raw = true })
    for _, entry, problem in M.entries(reader) do
      places[#places + 1] = (entry or problem).position
    end
    if #places >= count or from == first then
      return count == 0 and next_one or places[math.max(1, #places - count + 1)] or next_one
    end
    width = width * 4
  end
end

---Messages by the names that they have in entries, whichever the schema knows them by. Raises when it has none of that name.
---@param log holt.Log
---@param only string[]|nil
---@return string[]|nil
function M.names(log, only)
  local list = only and {}
  for i, name in ipairs(only or {}) do
    local known, full = log.codecs:find(name)
    list[i] = known and full or error(full, 0)
  end
  return list
end

---What is wrong with an entry, and where it is.
---@param err holt.Error
---@return string
function M.problem_text(err)
  local is_placed = err.message:find("position " .. err.position, 1, true)
  return is_placed and err.message or ("entry at position %d: %s"):format(err.position, err.message)
end

---Dial the addresses of the flags. Handlers and readers stand by now, so that nothing that comes is missed. A failure is raised.
---@param log holt.Log
---@param values table
---@return holt.Peer[]
function M.connect(log, values)
  return lists.map(values.connect or {}, function(address) return dial(log.node, address, values) end)
end

---Close everything and end the process.
---@param log holt.Log
---@param code integer
function M.leave(log, code)
  log:close()
  log.node:close()
  return code
end

---Run `f(log, ...)`, and leave with the exit code that it returns, or with a complaint about what it raises.
---@param log holt.Log
---@param f fun(log: holt.Log, ...: any): integer
---@param ... any
---@return integer
function M.use(log, f, ...)
  local ok, result = pcall(f, log, ...)
  if not ok then
    progress_bar("", nil)
  end
  return M.leave(log, ok and result or M.fail(result))
end

return M
