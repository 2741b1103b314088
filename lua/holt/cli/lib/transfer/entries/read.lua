--- Reads the lines of `holt import`, and makes the operations that holt.api.transfer writes. Pure.
-- @module holt.cli.lib.transfer.entries.read
local contents = require("holt.objects.contents")
local core = require("holt.core")
local field = require("holt.cli.lib.transfer.entries.field")
local fields = require("holt.jobs.fields")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local options = require("holt.util.options")
local queue_contents = require("holt.jobs.contents")
local texts = require("holt.util.text")
local wide = require("holt.util.wide")

local M = {}

M.ITEM = "<s1s4s4i8i8s2s2" -- an operation, for string.pack

local KEY_MAX = core.constants.limit.key
local BRACE = ("{"):byte()
local BASE64_NAME = field.BASE64_NAME

---@class holt.ImportedObject
---@field name string
---@field kind string
---@field options string
---@field codecs holt.EntryCodecs
---@field last? string The operation that follows its lines.

---@class holt.EntryReader
---@field private warn fun(doubt: string)
---@field private of? holt.ImportedObject|false The object that lines belong to; false behind a first line that is wrong.
---@field private ids table<string, true> Of its jobs.
---@field private objects table<string, holt.ImportedObject> By name.
local Reader = {}
Reader.__index = Reader

-- A line calls the key of a job `group`, and takes `remember` as a put does.
local JOB_NAMES = "item*"
for _, row in ipairs(fields.JOB) do
  if not row.is_transient or row.name == "remember" then
    local is_binary = row.bytes and not row.is_ascii
    JOB_NAMES = JOB_NAMES .. " " .. row.name .. (is_binary and "*" or "")
  end
end

-- The fields of each sort of line. Those with a star may also be given as base64.
local FIELDS = {}
for sort, names in pairs({
  map_head = "object* kind options",
  record_head = "object* kind options",
  queue_head = "object* kind options next paused resumes_in settings declared dead*",
  counter_head = "object* kind options number",
  map = "key* value* ttl initial removed",
  record = "key* value* initial removed",
  job = (JOB_NAMES:gsub(" key%*", "%0 group*")),
  result = "ended keep id* result* failed error*",
  id = "remembered* number remember",
  pause = "paused_tenant* seconds",
}) do
  local known = {}
  for name, star in names:gmatch("([%l_]+)(%*?)") do
    known[#known + 1], known[name], known[name .. "64"] = name, true, star == "*" or nil
  end
  FIELDS[sort] = known
end

local Wrong = {}

-- The line is wrong: Reader:take returns these words.
---@param format string
local function wrong(format, ...)
  error(setmetatable({ words = format:format(...) }, Wrong), 0)
end

---@param sort string
---@param key? string
---@param value? string
---@param first? integer
---@param second? integer
---@param group? string
---@param id? string
---@return string
local function pack(sort, key, value, first, second, group, id)
  return string.pack(M.ITEM, sort, key or "", value or "", first or 0, second or 0, group or "", id or "")
end

---@param line table
---@param name string
---@return boolean
local function has(line, name)
  return line[name] ~= nil or line[BASE64_NAME[name]] ~= nil
end

---@param line table
---@param name string
---@param codec integer
---@return string
local function bytes(line, name, codec)
  local found, problem = field.read(line, name, codec)
  if not found then
    wrong("%s", problem)
  end
  return found --[[@as string]]
end

-- The value of an optional field, checked by a rule of holt.jobs.contents; null is as good as none.
---@param line table
---@param name string
---@param rule? string By default the one of that name.
---@return any
local function option(line, name, rule)
  local value = line[name]
  if value == nil and line[BASE64_NAME[name]] ~= nil then
    value = bytes(line, name, field.RAW)
  elseif value == nil or value == json.null then
    return nil
  end
  value = math.type(value) == "float" and math.tointeger(value) or value -- spreadsheets write 5.0
  local problem = queue_contents.RULES[rule or name](value)
  if problem then
    wrong('"%s" %s', name, problem)
  end
  return value ~= "" and value or nil
end

---@param line table
---@param name string
---@return boolean|nil
local function switch(line, name)
  if line[name] ~= nil and type(line[name]) ~= "boolean" then
    wrong('"%s" must be true or false', name)
  end
  return line[name]
end

-- Refuse a line with an unknown field. The message names the first one in alphabetical order.
---@param line table
---@param sort string
local function check_fields(line, sort)
  local known, unknown = FIELDS[sort], nil
  for name in next, line do
    if not known[name] and (not unknown or name < unknown) then
      unknown = name
    end
  end
  if unknown then
    local near = #unknown < 64 and options.nearest(unknown, known)
    wrong("the field %s is unknown; %s", json.encode(unknown),
      near and ('did you mean "%s"?'):format(near) or "remove it, or use one of: " .. table.concat(known, ", "))
  end
end

--- Lines of each sort ------------------------------------------------------------------------------------------------

---@private
---@param line table
---@return string[]
function Reader:head(line)
  self.of, self.ids = false, {}
  local name, kind = bytes(line, "object", field.RAW), line.kind
  if name == "" or #name > 255 or name:find("\0", 1, true) then
    wrong("the name of an object must have 1 to 255 bytes and no zero byte")
  elseif not field.OPTIONS[kind] then
    wrong('"kind" must be map, record, queue or counter, not %s', kind == nil and "missing" or json.encode(kind))
  end
  check_fields(line, kind .. "_head")
  local given = field.OPTIONS[kind]
  if line.options ~= nil then
    local decoded = type(line.options) == "string" and core.from_base64(line.options)
    if not decoded or #decoded > KEY_MAX or not pcall(field.codecs, decoded) then
      wrong('"options" is invalid; keep the value that holt export wrote')
    end
    given = decoded --[[@as string]]
  end
  local of, items = { name = name, kind = kind, options = given, codecs = field.codecs(given), last = pack("create") }, {}
  local earlier = self.objects[name]
  if earlier and (earlier.kind ~= kind or earlier.options ~= given) then
    wrong("an earlier line has given '%s' another kind or other options", name)
  elseif kind == "counter" then
    local number = type(line.number) == "number" and math.tointeger(line.number)
    if not number then
      wrong('a counter needs "number", a whole number')
    end
    ---@cast number integer
    items, of.last = { pack("count", nil, nil, number) }, nil
  elseif kind == "queue" then
    if earlier then
      wrong("queue '%s' appears a second time, and would lose its earlier jobs; list all its jobs under one such line", name)
    end
    local is_paused, next = switch(line, "paused"), option(line, "next")
    items = { pack("clear", nil, nil, next), is_paused ~= nil and pack("pause", nil, nil, is_paused and 1 or 0) or nil }
    local more = { settings = line.settings, resumes_in = line.resumes_in, declared = line.declared }
    if type(more.settings) == "table" and has(line, "dead") then -- a name that is not UTF-8
      more.settings.dead = bytes(line, "dead", field.RAW)
    end
    local problem = queue_contents.settings_problem(name, more)
    if problem then
      wrong("%s", problem)
    end
    if more.settings or more.resumes_in or more.declared then
      items[#items + 1] = pack("settings", core.msgpack_encode(more))
    end
    of.last = next and pack("skip", nil, nil, next)
  end
  self.of, self.objects[name] = of, of
  return items
end

---@param line table
---@param of holt.ImportedObject
---@return string[]
local function read_entry(line, of)
  check_fields(line, of.kind)
  local key = bytes(line, "key", of.codecs.key)
  if #key > KEY_MAX then
    wrong("a key may have at most %d bytes", KEY_MAX)
  end
  local is_initial = switch(line, "initial")
  local mark = is_initial and pack("initial", key) or nil
  local set
  if not (is_initial and switch(line, "removed")) then
    local ttl = line.ttl ~= nil and option(line, "ttl") or nil
    set = pack("set", key, bytes(line, "value", of.codecs.fields[key] or of.codecs.value), ttl and contents.ms(ttl))
  end
  of.last = nil -- this line creates the object
  return set and { set, mark } or { mark }
end

---@param line table
---@return string[]
local function read_remembered(line)
  check_fields(line, "id")
  local id = option(line, "remembered", "id") or wrong('"remembered" must be the id of a job')
  local remember = option(line, "remember") or queue_contents.REMEMBER
  return { remember > 0 and pack("remember", nil, nil, option(line, "number"), contents.ms(remember), nil, id) or nil }
end

---@param line table
---@return string[]
local function read_result(line)
  check_fields(line, "result")
  local number = option(line, "ended", "number") or wrong('"ended" must be the number of a job')
  local kept = { number = number, keep = option(line, "keep"), failed = switch(line, "failed"), id = option(line, "id"),
    error = option(line, "error") }
  return { pack("result", core.msgpack_encode(kept), has(line, "result") and bytes(line, "result", core.constants.codec.msgpack) or "") }
end

---@param line table
---@return string[]
local function read_paused_tenant(line)
  check_fields(line, "pause")
  local tenant = option(line, "paused_tenant", "tenant") or wrong('"paused_tenant" must be the name of a tenant')
  return { pack("pause_tenant", nil, nil, contents.ms(option(line, "seconds")), nil, tenant) }
end

-- A line with "number" is a job of an export, whose id has a line of its own if it is remembered. Any other is treated as `put` would.
---@private
---@param line table
---@param of holt.ImportedObject
---@return string[]
function Reader:job(line, of)
  check_fields(line, "job")
  local body, job = bytes(line, "item", of.codecs.value), {}
  for _, name in ipairs(queue_contents.JOB_FIELDS) do
    job[name] = option(line, name)
  end
  job.key, job.state, job.history = option(line, "group", "key") or job.key, nil, option(line, "history")
  local remember = option(line, "remember")
  if job.at and job.delay then
    wrong('give either "at" or "delay"')
  elseif job.at and job.at >= queue_contents.NEVER and not job.number then -- The job of an export has had this time in its queue.
    wrong('"at" is thousands of years ahead: it counts seconds since 1970, not milliseconds')
  end
  if job.id and not job.number and not job.from then
    if self.ids[job.id] then
      self.warn(("the job is left out: an earlier one has the id %s"):format(json.encode(job.id)))
      return {}
    end
    self.ids[job.id], remember = true, remember or queue_contents.REMEMBER
  end
  local has_past = job.number or job.age or job.nonce
  local is_put = not (has_past or job.traceparent) and queue_contents.needs(job) ~= "put_back"
  if is_put and not next(job) then
    return { pack("push", nil, body) }
  elseif is_put and (not job.id or remember == queue_contents.REMEMBER) then
    return { pack("put", nil, body, contents.ms(job.delay), job.priority, job.key, job.id) }
  end
  local is_remembered = job.id and remember and remember > 0
  return {
    pack("job", core.msgpack_encode(job), body),
    is_remembered and pack("remember", nil, nil, job.number, contents.ms(remember), nil, job.id) or nil,
  }
end

---@private
---@param text string|false
---@param is_plain boolean It begins with a brace.
---@return string[]
function Reader:parse(text, is_plain)
  if not text then
    wrong("it is longer than any entry can be; a line must end in LF or CR LF")
  elseif not core.is_text(text) then
    wrong("it is %s, or give bytes as base64", texts.NOT_UTF8)
  end
  ---@cast text string
  if not is_plain then
    text = texts.without_mark(text) -- Any line may be the first of a file that was appended.
  end
  local line, err = json_reader.decode(text, true)
  err = err or wide.problem(text)
  if err then
    wrong("%s", json_reader.ending_problem(text) or err.message)
  elseif not (is_plain or text:find("^%s*{")) then
    wrong("it is not a JSON object")
  end
  local of = self.of
  if has(line, "object") then
    return self:head(line)
  elseif of == nil then
    self.of = false
    wrong('the first line must name the object, as in {"object":"stock","kind":"map"}')
  elseif not of then
    return {}
  elseif of.kind == "counter" then
    wrong("a counter has no entries; its number belongs in its first line")
  elseif of.kind ~= "queue" then
    return read_entry(line, of)
  elseif has(line, "remembered") and not has(line, "item") then
    return read_remembered(line)
  elseif has(line, "ended") and not has(line, "item") then
    return read_result(line)
  elseif has(line, "paused_tenant") and not has(line, "item") then
    return read_paused_tenant(line)
  end
  return self:job(line, of --[[@as holt.ImportedObject]])
end

---@param warn fun(doubt: string) Is told if the job of the line that is being read is left out.
---@return holt.EntryReader
function M.new(warn)
  return setmetatable({ warn = warn, objects = {} }, Reader)
end

---The operations of the next line, as bytes; or nil and what is wrong with it.
---@param text string|false false: it is too long.
---@return string[]|nil items
---@return string? problem
---@return holt.ImportedObject? begun The object that this line begins.
function Reader:take(text)
  local is_plain = text and text:byte() == BRACE
  if not is_plain and texts.is_blank(text) then
    return {}
  end
  local before = self.of
  local ok, result = pcall(self.parse, self, text, is_plain)
  if ok then
    return result, nil, self.of ~= before and self.of or nil
  elseif getmetatable(result) ~= Wrong then
    error(result, 0)
  end
  return nil, (result --[[@as { words: string }]]).words
end

return M
