--- The script's own metrics, `holt.metric`, and Prometheus's text format.
-- @module holt.metric
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local options = require("holt.util.options")
local show = require("holt.util.show")

local M = {}

local NAME = "^[a-zA-Z_][a-zA-Z0-9_]*$"
local KIND = { "string", values = { "counter", "gauge", "histogram" } }
local RULES = { help = { "string" }, buckets = { "table", is_list = true }, max_series = { "integer", min = 1 } }
local ESCAPES = { ["\\"] = "\\\\", ['"'] = '\\"', ["\n"] = "\\n" }

local all, by_name = {}, {} -- by_name has every name that a metric takes in the text

--- The text format ----------------------------------------------------------------------------------------------------

local function number(value)
  if math.type(value) == "integer" then
    return value
  elseif math.abs(value) == math.huge or value ~= value then
    return value > 0 and "+Inf" or value < 0 and "-Inf" or "NaN"
  end
  local text = ("%.15g"):format(value)
  return ((tonumber(text) == value and text or ("%.17g"):format(value)):gsub(",", ".")) -- the comma of some locales
end

---@param name string
---@param value any
---@return string `name="value"`
function M.label(name, value)
  return name .. '="' .. show.utf8(tostring(value)):gsub('[\\"\n]', ESCAPES) .. '"'
end

---The kind of one of holt's own metrics follows from its name.
---@param name string
---@return "counter"|"gauge"|"histogram"
function M.kind_of(name)
  if name:find("_duration_seconds$") then
    return "histogram"
  end
  return name:find("_total$") and "counter" or "gauge"
end

---Add the lines that introduce a metric.
---@param out string[]
---@param name string
---@param kind string
---@param help string
function M.put_head(out, name, kind, help)
  out[#out + 1] = "# HELP " .. name .. " " .. help .. "\n# TYPE " .. name .. " " .. kind
end

---@param out string[]
---@param name string
---@param labels string Joined with commas, or empty.
---@param value number
function M.put(out, name, labels, value)
  out[#out + 1] = (labels == "" and name .. " " or name .. "{" .. labels .. "} ") .. number(value)
end

---@alias holt.Buckets { sum: number, [integer]: integer } The count of each bucket alone.

---Count a value in its bucket.
---@param counts holt.Buckets
---@param bounds number[]
---@param value number
function M.count_in(counts, bounds, value)
  local at = 1
  while value > (bounds[at] or math.huge) do
    at = at + 1
  end
  counts[at], counts.sum = (counts[at] or 0) + 1, counts.sum + value
end

---@param out string[]
---@param name string
---@param labels string
---@param counts holt.Buckets
---@param bounds number[]
function M.put_histogram(out, name, labels, counts, bounds)
  local total, before = 0, name .. "_bucket{" .. (labels == "" and "" or labels .. ",") .. 'le="'
  for i = 1, #bounds + 1 do
    total = total + (counts[i] or 0)
    out[#out + 1] = before .. number(bounds[i] or math.huge) .. '"} ' .. total
  end
  M.put(out, name .. "_sum", labels, counts.sum)
  M.put(out, name .. "_count", labels, total)
end

---Add all metrics of the script. One that was never used shows as 0.
---@param out string[]
function M.put_all(out)
  for _, metric in ipairs(all) do
    M.put_head(out, metric.name, metric.kind, metric.help)
    for _, labels in ipairs(metric.order[1] and metric.order or { "" }) do
      local series = metric.series[labels] or { sum = 0 }
      if metric.kind == "histogram" then
        M.put_histogram(out, metric.name, labels, series, metric.buckets)
      else
        M.put(out, metric.name, labels, series.sum)
      end
    end
  end
end

--- Metrics ------------------------------------------------------------------------------------------------------------

---@class holt.Metric
local Metric = {}
Metric.__index = Metric
Metric.__name = "holt.metric"

local function key_of(labels, level)
  if labels == nil then
    return ""
  end
  local parts = {}
  for name, value in pairs(type(labels) == "table" and labels or { labels }) do
    if type(name) ~= "string" or not name:find(NAME) or name:find("^__") or name == "le" then
      error(('labels are invalid: expected a table such as { shop = "north" }, with names of letters, digits and _; got %s'):format(name),
        level + 1)
    end
    parts[#parts + 1] = value ~= "" and M.label(name, value) or nil -- to Prometheus an empty label is none
  end
  table.sort(parts)
  return table.concat(parts, ",")
end

local METHODS = { counter = "add", gauge = "set and add", histogram = "observe" }

local function series_of(self, method, value, labels)
  if getmetatable(self) ~= Metric then
    error(("metric:%s: call it with a colon, on the object that holt.metric returned"):format(method), 3)
  elseif not METHODS[self.kind]:find(method, 1, true) then
    error(("metric:%s: '%s' is a %s, which has %s but not this method"):format(method, self.name, self.kind, METHODS[self.kind]), 3)
  elseif type(value) ~= "number" or value ~= value or value < 0 and self.kind == "counter" then
    error(("metric:%s: expected a number%s, got %s"):format(method, self.kind == "counter" and " from 0 on" or "", value), 3)
  end
  local key = key_of(labels, 3)
  if not self.series[key] and #self.order >= self.max_series then
    local text = ("metric '%s' has %d sets of labels, and drops further ones; use labels with fewer values, or raise max_series")
      :format(self.name, self.max_series)
    if not self.has_told then
      self.has_told = true
      require("holt.log").warn("%s", text)
    end
    return errors.fail("limit", text)
  elseif not self.series[key] then
    self.series[key], self.order[#self.order + 1] = { sum = 0 }, key
  end
  return self.series[key]
end

function Metric:add(amount, labels)
  if type(amount) == "table" then
    amount, labels = 1, amount
  end
  local series, err = series_of(self, "add", amount or 1, labels)
  if series then
    series.sum = series.sum + (amount or 1)
  end
  return series and true, err
end

function Metric:set(value, labels)
  local series, err = series_of(self, "set", value, labels)
  if series then
    series.sum = value
  end
  return series and true, err
end

function Metric:observe(value, labels)
  local series, err = series_of(self, "observe", value, labels)
  if series then
    M.count_in(series, self.buckets, value)
  end
  return series and true, err
end

function Metric:get(labels)
  local series = self.series[key_of(labels, 2)]
  return series and series.sum or 0
end

local function problem_of(name, kind, buckets)
  if type(name) ~= "string" or not name:find(NAME) or name:find("^holt_") then
    return ("the name may contain only letters, digits and _, and must not start with a digit or holt_; got %s"):format(name)
  end
  for i, bound in ipairs(buckets) do
    if type(bound) ~= "number" or not (bound > (buckets[i - 1] or -math.huge) and bound < math.huge) then
      return "option 'buckets' must be a list of increasing numbers"
    end
  end
  local problem = options.problem("kind", kind or "", KIND)
  return problem and problem:gsub("^option 'kind'", "the kind")
end

---Get or make a metric.
---@param name string
---@param kind "counter"|"gauge"|"histogram"
---@param opts? holt.MetricOptions
---@return holt.Metric
function M.new(name, kind, opts)
  opts = options.check("holt.metric", opts, RULES)
  local problem = problem_of(name, kind, opts.buckets or defaults.metric.buckets)
  if problem then
    error("holt.metric: " .. problem, 2)
  end
  name = kind == "counter" and name:gsub("_total$", "") .. "_total" or name
  local names = kind == "histogram" and { name, name .. "_bucket", name .. "_sum", name .. "_count" } or { name }
  for _, taken in ipairs(names) do
    local other = by_name[taken]
    if other and (other.name ~= name or other.kind ~= kind) then
      error(("holt.metric: the name '%s' already belongs to the %s '%s'"):format(taken, other.kind, other.name), 2)
    end
  end
  local self = by_name[name]
  if not self then
    self = setmetatable({ name = name, kind = kind, help = ("A %s of the script."):format(kind), buckets = defaults.metric.buckets,
      max_series = defaults.metric.max_series, series = {}, order = {} }, Metric)
    all[#all + 1] = self
    for _, taken in ipairs(names) do
      by_name[taken] = self
    end
  end
  if opts.buckets and table.concat(opts.buckets, " ") ~= table.concat(self.buckets, " ") then
    self.buckets, self.series, self.order = { table.unpack(opts.buckets) }, {}, {}
  end
  self.help = opts.help and show.utf8(opts.help):gsub("[\\\n]", ESCAPES) or self.help
  self.max_series = opts.max_series or self.max_series
  return self
end

options.take_none(Metric, "metric:", "add set observe get")
options.check_self(Metric, "metric", "get")

return M
