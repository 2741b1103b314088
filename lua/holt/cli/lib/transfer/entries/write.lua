--- The lines of JSON that `holt export` prints. Pure.
-- @module holt.cli.lib.transfer.entries.write
local contents = require("holt.objects.contents")
local core = require("holt.core")
local field = require("holt.cli.lib.transfer.entries.field")
local queue_contents = require("holt.jobs.contents")
local show = require("holt.util.show")

local M = {}

---@class holt.ViewAbout
---@field kind string
---@field options string
---@field codecs holt.EntryCodecs
---@field number? integer Of a counter.
---@field now? integer The cluster's clock, of a map.
---@field next? integer Of a queue, with is_paused.
---@field is_paused? boolean
---@field declared? any The options that scripts have declared.
---@field pause_ms? integer
---@field settings? holt.QueueValues

---@param parts string[]
---@return string
local function line(parts)
  return "{" .. table.concat(parts, ",") .. "}\n"
end

---@param name string
---@param value string|number
---@return string
local function part(name, value)
  if type(value) == "string" then
    return field.write(name, field.RAW, value)
  end
  return (math.type(value) == "integer" and '"%s":%d' or '"%s":%.3f'):format(name, value)
end

---The first line of an object.
---@param name string
---@param about holt.ViewAbout
---@return string
function M.head(name, about)
  local parts = { part("object", name), part("kind", about.kind) }
  if about.options ~= field.OPTIONS[about.kind] then
    parts[3] = part("options", core.to_base64(about.options))
  end
  if about.kind == "counter" then
    parts[#parts + 1] = part("number", about.number)
  elseif about.kind == "queue" and about.next > 0 then
    parts[#parts + 1] = part("next", about.next)
  end
  parts[#parts + 1] = about.is_paused and '"paused":true' or nil
  local settings, resumes_in = queue_contents.settings_of(about)
  parts[#parts + 1] = resumes_in and part("resumes_in", resumes_in)
  if settings and settings.dead and not utf8.len(settings.dead) then
    parts[#parts + 1], settings.dead = part("dead", settings.dead), nil
  end
  parts[#parts + 1] = settings and '"settings":' .. assert(core.json_encode_sorted(settings))
  parts[#parts + 1] = about.declared and part("declared", about.declared)
  return line(parts)
end

---The lines of a piece of a map or record.
---@param about holt.ViewAbout
---@param bytes string
---@param is_removed boolean
---@return string
function M.entries(about, bytes, is_removed)
  local list, codecs = {}, about.codecs
  contents.each_entry(bytes, is_removed, about.now, function(key, value, ttl, is_initial)
    local content = '"removed":true'
    if value then
      content = field.write("value", codecs.fields[key] or codecs.value, value)
    end
    if ttl then
      content = content .. "," .. part("ttl", ttl)
    end
    if is_initial then
      content = content .. ',"initial":true'
    end
    list[#list + 1] = "{" .. field.write("key", codecs.key, key) .. "," .. content .. "}\n"
  end)
  return table.concat(list)
end

---@param about holt.ViewAbout
---@param jobs holt.ExportedJob[]
---@return string
function M.jobs(about, jobs)
  local list = {}
  for i, job in ipairs(jobs) do
    local parts = { field.write("item", about.codecs.value, job.body) }
    for _, name in ipairs(queue_contents.JOB_FIELDS) do
      parts[#parts + 1] = job[name] and part(name == "key" and "group" or name, job[name])
    end
    for _, attempt in ipairs(job.history or {}) do
      for _, name in ipairs({ "node", "worker", "error" }) do
        attempt[name] = attempt[name] and show.utf8(attempt[name])
      end
    end
    parts[#parts + 1] = job.history and '"history":' .. assert(core.json_encode_sorted(job.history))
    list[i] = line(parts)
  end
  return table.concat(list)
end

---@param pauses holt.ExportedPause[]
---@return string
function M.paused_tenants(pauses)
  local list = {}
  for i, pause in ipairs(pauses) do
    list[i] = line({ part("paused_tenant", pause.tenant), pause.seconds and part("seconds", pause.seconds) })
  end
  return table.concat(list)
end

---@param ids holt.ExportedId[]
---@return string
function M.ids(ids)
  local list = {}
  for i, known in ipairs(ids) do
    list[i] = line({ part("remembered", known.id), part("number", known.number), part("remember", known.remember) })
  end
  return table.concat(list)
end

---@param results holt.ExportedResult[]
---@return string
function M.results(results)
  local list = {}
  for i, kept in ipairs(results) do
    local parts = { part("ended", kept.number), part("keep", kept.keep), kept.id and part("id", kept.id) }
    parts[#parts + 1] = kept.value and field.write("result", core.constants.codec.msgpack, kept.value)
    parts[#parts + 1] = kept.failed and '"failed":true' or nil
    parts[#parts + 1] = kept.error and part("error", kept.error)
    list[i] = line(parts)
  end
  return table.concat(list)
end

return M
