--- The spans of a spec, without a collector. The methods are described in lua/holt/types/test.lua.
-- @module holt.test.traces
local core = require("holt.core")
local folder = require("holt.test.folder")
local options = require("holt.util.options")
local program = require("holt.test.program")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local waiting = require("holt.test.waiting")

local M = {}

local SHOWN_BYTES_MAX = 4000 -- of the tree in a failure
local TEXT = { "string" }
local FILTER_RULES = { name = TEXT, kind = TEXT, node = TEXT, trace_id = TEXT, span_id = TEXT, parent_id = TEXT, attributes = { "table" } }
local WAIT_RULES = { count = { "integer", min = 1 }, timeout = { "seconds" } }

---Where spans come from.
---@class holt.test.SpanSource
---@field read fun(): holt.TestSpan[] All spans so far, in the order of their arrival.
---@field wait? fun(check: (fun(): any), timeout?: number): any As `waiting.until_or_deadline`, which is the default.

---@class holt.test.Traces
---@field package source holt.test.SpanSource
local Traces = {}
Traces.__index = Traces
M.Traces = Traces

--- Reading -------------------------------------------------------------------------------------------------------------

---@param what string
---@param filter any
---@return table
local function check_filter(what, filter)
  if type(filter) == "string" then
    return { name = filter }
  end
  return options.check(what, filter, FILTER_RULES)
end

---@param span holt.TestSpan
---@param filter table
---@return boolean
local function matches(span, filter)
  for field, value in pairs(filter) do
    if field ~= "attributes" and span[field] ~= value then
      return false
    end
  end
  for key, value in pairs(filter.attributes or {}) do
    if not tables.is_same(span.attributes[key], value) then
      return false
    end
  end
  return true
end

---@param filter? string|table
---@return holt.TestSpan[]
function Traces:spans(filter)
  local wanted, found, arrival = check_filter("traces:spans", filter), {}, {}
  for i, span in ipairs(self.source.read()) do
    if matches(span, wanted) then
      found[#found + 1], arrival[span] = span, i
    end
  end
  table.sort(found, function(a, b)
    if a.start_ns ~= b.start_ns then
      return a.start_ns < b.start_ns
    end
    return arrival[a] < arrival[b]
  end)
  return found
end

---@param filter? string|table
---@return string
function Traces:tree(filter)
  local spans, children, lines = self:spans(check_filter("traces:tree", filter)), {}, {}
  for _, span in ipairs(spans) do
    children[span.span_id] = {}
  end
  local roots = {}
  for _, span in ipairs(spans) do
    table.insert(children[span.parent_id] or roots, span)
  end
  local function add(list, indent)
    for _, span in ipairs(list) do
      table.insert(lines, indent .. span.name .. (span.error and " (failed)" or ""))
      add(children[span.span_id], indent .. "  ")
    end
  end
  add(roots, "")
  return table.concat(lines, "\n")
end

---@param filter? string|table
---@param opts? { count?: integer, timeout?: number }
---@return holt.TestSpan first
---@return holt.TestSpan[] all
function Traces:wait(filter, opts)
  local wanted = check_filter("traces:wait", filter)
  opts = options.check("traces:wait", opts, WAIT_RULES)
  local count, examined, found = opts.count or 1, 0, 0
  local function has_enough()
    local all = self.source.read()
    for i = examined + 1, #all do
      found = found + (matches(all[i], wanted) and 1 or 0)
    end
    examined = #all
    return found >= count
  end
  if not (self.source.wait or waiting.until_or_deadline)(has_enough, opts.timeout) then
    local name = wanted.name and (" named '%s'"):format(wanted.name) or ""
    waiting.fail("timed out waiting for %d matching spans%s, and found %d. These spans have ended:\n%s", count, name, found,
      self:tree():sub(1, SHOWN_BYTES_MAX))
  end
  local spans = self:spans(wanted)
  return spans[1], spans
end

---@param source holt.test.SpanSource
---@return holt.test.Traces
function M.new(source)
  return setmetatable({ source = source }, Traces)
end

--- Recording -----------------------------------------------------------------------------------------------------------

local recordings = {} ---@type { path: string, remove_sink: fun() }[] Those in progress, the oldest first.
local file_count = 0

---Append the entries of holt.otlp.spec_file from `offset` on.
---@param path string
---@param offset integer
---@param spans holt.TestSpan[]
---@return integer offset Behind the last whole entry.
local function read_file(path, offset, spans)
  local file <close> = io.open(path, "rb")
  if not file then
    return offset
  end
  file:seek("set", offset)
  local bytes, at = file:read("a"), 1
  while at + 3 <= #bytes and at + 3 + string.unpack("<I4", bytes, at) <= #bytes do
    local entry
    entry, at = string.unpack("<s4", bytes, at)
    spans[#spans + 1] = select(2, assert(core.msgpack_decode(entry)))
  end
  return offset + at - 1
end

---Record the spans that end from now on: in this process, and in the programs that start later.
---@return holt.test.Traces
function M.record()
  local records = require("holt.otlp.record")
  local settings = require("holt.otlp.settings").read(function() end)
  local path = recordings[1] and recordings[1].path -- The nodes of an enclosing `describe` write there already.
  if not path then
    file_count = file_count + 1
    path = ("%s/.spans%d"):format(folder.path(), file_count)
  end
  local spans, offset = {}, read_file(path, 0, {})
  trace.set_sampler(settings.sampler)
  local remove_sink = trace.add_sink(function(span)
    table.insert(spans, records.of(span, settings.limits))
  end)
  table.insert(recordings, { path = path, remove_sink = remove_sink })
  program.environment.HOLT_TEST_SPANS = path
  local function read()
    offset = read_file(path, offset, spans)
    return spans
  end
  return M.new({ read = read })
end

---@return integer
function M.count()
  return #recordings
end

---End the recordings that began after the first `count`.
---@param count integer
function M.stop_after(count)
  while #recordings > count do
    table.remove(recordings).remove_sink()
  end
  if not recordings[1] then
    program.environment.HOLT_TEST_SPANS = false
  end
end

options.take_none(Traces, "traces:", "spans tree")

return M
