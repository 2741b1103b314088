--- One request to the collector, and what its answer means for the batch.
--
-- - 2xx: the collector has the spans, except those that it reports as rejected.
-- - 429, 502, 503 or 504, or no answer: the batch may be sent again. If only the answer was lost, the collector gets it twice.
-- - 413, or 400 with "too large", as OpenTelemetry's Collector answers: the batch may be sent in parts.
-- - Any other status: the batch is rejected. A redirect is not followed, since the headers hold secrets.
-- @module holt.otlp.request
local client = require("holt.http.client")
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local paths = require("holt.util.paths")
local pem = require("holt.util.pem")
local secret = require("holt.util.secret")
local show = require("holt.util.show")
local syntax = require("holt.http.syntax")
local tables = require("holt.util.tables")
local time = require("holt.time")

local M = {}

local RESPONSE_BYTES_MAX = 64 * 1024
local MESSAGE_BYTES_MAX = 300
local RETRY_AFTER_MAX = 300 -- seconds
local RETRYABLE = lists.set({ 429, 502, 503, 504 })
local CHECK_HEADERS = "; check OTEL_EXPORTER_OTLP_HEADERS"
local ADVICE = {
  [401] = CHECK_HEADERS,
  [403] = CHECK_HEADERS,
  [404] = "; OTEL_EXPORTER_OTLP_ENDPOINT gets the path /v1/traces added, and OTEL_EXPORTER_OTLP_TRACES_ENDPOINT does not",
}
local GRPC_URL = "^%a+://[^/?#]*:4317%f[/?#\0]"
local GRPC_ADVICE = "; 4317 is usually a collector's port for gRPC, and holt needs the one for HTTP, 4318"

---The encodings, by protocol.
M.ENCODINGS = { ["http/protobuf"] = require("holt.otlp.protobuf"), ["http/json"] = require("holt.otlp.json") }

---@class holt.OtlpOutcome
---@field state "accepted"|"retry"|"oversized"|"rejected"
---@field problem? string
---@field rejected? integer Of an accepted batch.
---@field retry_after? number Seconds.

---@param text string|nil As "Sun, 06 Nov 1994 08:49:37 GMT".
---@return number|nil
local function parse_date(text)
  local weekday, day_and_month, year, clock = (text or ""):match("^(%a%a%a), (%d%d %a%a%a) (%d%d%d%d) (%d%d:%d%d:%d%d) GMT$")
  if not weekday then
    return nil
  end
  return (time.parse(("%s %s %s %s GMT"):format(weekday, day_and_month, clock, year)))
end

---A date is compared with the collector's own, because either clock may be wrong.
---@param headers table<string, string> Of a response.
---@return number|nil seconds
function M.retry_after(headers)
  local text = headers["retry-after"] or ""
  local seconds, date = tonumber(text:match("^%d+$") or ""), parse_date(text)
  if date then
    seconds = date - (parse_date(headers.date) or core.wall())
  end
  return seconds and math.max(0, math.min(seconds, RETRY_AFTER_MAX))
end

---The values of our headers, and the login and the query's values of the URL.
---@param settings holt.OtlpSettings
---@return string[]
local function secrets_of(settings)
  local url = assert(settings.url)
  local secrets = lists.matches(url, "[?&][^=&]*=([^&#]+)")
  secrets[#secrets + 1] = url:match("://[^:/]*:(.+)@")
  for i = 1, #secrets do
    table.insert(secrets, syntax.unescape(secrets[i]))
  end
  local user, password = url:match("://([^:/?#]*):?([^/?#]*)@")
  if user then -- libcurl sends them in the header Authorization.
    table.insert(secrets, core.to_base64(syntax.unescape(user .. ":" .. password)))
  end
  for _, value in pairs(settings.headers) do
    secrets[#secrets + 1] = value:match("(%S+)%s*$") -- It may follow a scheme, such as Bearer.
  end
  table.sort(secrets, function(a, b) return #a > #b end) -- A short one may be a part of a longer one.
  return secrets
end

---A collector's words for the log. They may repeat parts of the request.
---@param message string
---@param settings holt.OtlpSettings
---@return string
local function quote(message, settings)
  for _, hidden in ipairs(secrets_of(settings)) do
    message = message:gsub(hidden:gsub("%p", "%%%0"), secret.HIDDEN)
  end
  return show.line(show.cut(message, MESSAGE_BYTES_MAX))
end

---@param response holt.HttpResponse
---@param deadline number
---@return string body As much of it as comes in time.
local function read_body(response, deadline)
  local body = ""
  while #body < RESPONSE_BYTES_MAX and core.now() < deadline do
    local piece = response:read({ timeout = math.max(0.001, deadline - core.now()) })
    if not piece then
      break
    end
    body = body .. piece
  end
  return body
end

---@param settings holt.OtlpSettings
---@param response holt.HttpResponse
---@param reason string
---@return holt.OtlpOutcome
local function judge_refusal(settings, response, reason)
  local status = response.status
  local problem = ("the collector answers with status %d"):format(status)
  if reason:find("%S") then
    problem = ("%s: %s"):format(problem, quote(reason:gsub("%s+", " "):match("^ ?(.-) ?$"), settings))
  end
  if RETRYABLE[status] then
    return { state = "retry", problem = problem, retry_after = M.retry_after(response.headers) }
  elseif status == 413 or (status == 400 and reason:find("too large", 1, true)) then
    return { state = "oversized", problem = problem }
  end
  return { state = "rejected", problem = problem .. (ADVICE[status] or "") }
end

---@param settings holt.OtlpSettings
---@param response holt.HttpResponse
---@param deadline number
---@return holt.OtlpOutcome
local function judge(settings, response, deadline)
  local is_json = (response.headers["content-type"] or ""):lower():find("json", 1, true)
  local encoding, body = M.ENCODINGS[is_json and "http/json" or "http/protobuf"], read_body(response, deadline)
  if not response.ok then
    return judge_refusal(settings, response, encoding.status_message(body) or body) -- A proxy answers with plain text.
  end
  local rejected, message = encoding.partial_success(body)
  if rejected > 0 then
    local problem = ("the collector has rejected %d of the spans: %s"):format(rejected, quote(message, settings))
    return { state = "accepted", rejected = rejected, problem = problem }
  elseif message ~= "" then
    return { state = "accepted", problem = "the collector warns: " .. quote(message, settings) }
  end
  return { state = "accepted" }
end

---The client takes the certificate and its key from one file. They are read for each request, so renewed files take effect.
---@param settings holt.OtlpSettings
---@return any file It must stay open while the path is in use.
---@return string|nil path
local function open_keys(settings)
  if not (settings.certificate and settings.key) then
    return nil, settings.certificate
  end
  local texts = {}
  for i, path in ipairs({ settings.certificate, settings.key }) do
    local bytes = paths.read(path) or error(("cannot read %s, which OTEL_EXPORTER_OTLP_CLIENT_* names"):format(path), 0)
    texts[i] = must(pem.decode(bytes, path))
  end
  return assert(core.memory_file(table.concat(texts, "\n")))
end

---@param settings holt.OtlpSettings
---@param body string
---@return holt.OtlpOutcome
local function post(settings, body)
  local timeout = math.min(settings.timeout, settings.export_timeout)
  local deadline = core.now() + timeout
  local headers = tables.merged(settings.headers, { ["content-type"] = M.ENCODINGS[settings.protocol].CONTENT_TYPE })
  local _ <close>, keys = open_keys(settings)
  local response <close>, err = client.request(settings.url,
    { body = body, headers = headers, timeout = timeout, redirects = 0, stream = true, authority = settings.authority, keys = keys })
  if response then
    return judge(settings, response, deadline)
  end
  assert(err)
  if err.code == "timeout" then
    return { state = "retry", problem = ("the collector has not answered within %g s (OTEL_EXPORTER_OTLP_TIMEOUT)"):format(timeout) }
  end
  local cause = errors.is(err.cause) and err.cause or err -- The client's own message says that the request is not sent again.
  return { state = "retry", problem = cause.message }
end

---@param settings holt.OtlpSettings
---@param body string
---@return holt.OtlpOutcome
function M.send(settings, body)
  local _ <close> = client.as_daemon()
  local ok, outcome = pcall(post, settings, body) ---@type boolean, any
  if not ok and errors.has_code(outcome, "canceled") then
    error(outcome, 0)
  elseif not ok then
    return { state = "retry", problem = errors.text(outcome) } -- A file of keys is missing, or libcurl.
  elseif outcome.state ~= "accepted" and settings.url:find(GRPC_URL) then
    outcome.problem = outcome.problem .. GRPC_ADVICE
  end
  return outcome
end

return M
