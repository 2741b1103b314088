--- The options that all clients of outside services have: URL, user, password, time-out, name, TLS.
-- @module holt.connector.settings
local arguments = require("holt.util.arguments")
local errors = require("holt.errors")
local options = require("holt.util.options")
local secret = require("holt.util.secret")
local tables = require("holt.util.tables")
local tls = require("holt.connector.tls")

local M = {}

---Where a password or a token is. It is read again for each connection.
---@class holt.PasswordSource
---@field file? string Path of a file.
---@field env? string Name of an environment variable.

local COMMON = {
  url = { "string", is_hidden = true },
  user = { "string" },
  password = { "table", is_hidden = true, example = "{ file = '/run/secrets/password' } or { env = 'PASSWORD' }" },
  timeout = { "seconds", min = 0.001 },
  name = { "string" },
  tls = { "boolean|table" },
}
local SOURCE = { file = { "string" }, env = { "string" } }

---The common rules, and a client's own, which win.
---@param own table<string, holt.OptionRule>
---@return table<string, holt.OptionRule>
function M.rules(own)
  return tables.merged(COMMON, own)
end

---Read a password or a token for one connection.
---@param source holt.PasswordSource|string|nil A string is the password of a URL.
---@return string|nil password
---@return holt.Error? err `permission`: there is a source, and it cannot be read.
function M.password(source)
  if type(source) ~= "table" then
    return source --[[@as string?]]
  end
  local text, why = secret.read("password", { file = source.file, env = source.env })
  if not text then
    return errors.fail("permission", "the password cannot be read: " .. (why or ""):gsub("^cannot read the password file ", ""))
  end
  return text
end

---Check an option that says where a secret is, and that it can be read now. Raises at the script's line.
---@param what string The function, for the message: "holt.mqtt".
---@param name string The option.
---@param source? table
function M.check_source(what, name, source)
  if source == nil then
    return
  elseif options.problems(source, SOURCE) or (source.file == nil) == (source.env == nil) then
    arguments.refuse(what, "option '%s' needs a source: { file = '/run/secrets/%s' } or { env = '%s' }", name, name, name:upper())
  end
  local _, err = M.password(source)
  if err then
    arguments.refuse(what, "%s", err.message)
  end
end

---The arguments of `holt.NAME(url, options)` or `holt.NAME(options)` as one checked table. Raises at the script's line.
---@param what string
---@param rules table<string, holt.OptionRule> From `M.rules`.
---@param first? string|table
---@param second? table
---@return table settings A copy; its `tls` is as `tls.check` returns it.
function M.check(what, rules, first, second)
  local given = first
  if type(first) == "string" or first == nil then
    given = second
  elseif second ~= nil and first ~= options.api then
    arguments.refuse(what, "expected a URL and a table of options, or only a table of options")
  end
  local settings = tables.merged(options.check(what, given --[[@as table?]], rules))
  if type(first) == "string" then
    if settings.url then
      arguments.refuse(what, "the URL is given twice: as the first argument, and as option 'url'")
    end
    settings.url = first
  end
  M.check_source(what, "password", settings.password)
  settings.tls = tls.check(what, settings.tls)
  return settings
end

return M
