--- Addresses of links that are URLs: ws:// and wss://. holt.http.links dials them.
-- @module holt.link.urls
local core = require("holt.core")
local secret = require("holt.util.secret")

local M = {}

local URL_BYTES = 255

M.NO_KEYS = "a link through HTTP needs keys, so that no proxy can read or forge it; start the node with --keys FILE (holt keys)"

---@param address string
---@return boolean
function M.is_url(address)
  return address:lower():find("^wss?://") ~= nil
end

---Whether it is written as a URL of any kind, and so may have a password.
---@param address string
---@return boolean
function M.has_scheme(address)
  return address:find("^%a+://") ~= nil and not address:find("^unix:")
end

---Whether the node's addresses are host:port or URLs. Other transports give a URL their own meaning.
---@param settings table
---@return boolean
function M.is_tcp(settings)
  local transport = settings.transport or "tcp"
  return transport == "tcp" or transport == "tls"
end

-- Whether the text after a comma is the next address, and not the rest of a URL's path.
---@param text string
---@return boolean
local function is_address(text)
  return M.is_url(text) or text:find("^[^/=]*:%d+$") ~= nil
end

---The addresses of repeated --connect flags, each of which may be a list with commas. The path of a socket stays whole.
---@param flags string|string[]
---@param settings table
---@return string|string[]
function M.split(flags, settings)
  if type(flags) == "string" or not M.is_tcp(settings) then
    return flags
  end
  local addresses = {}
  for _, flag in ipairs(flags) do
    local is_in_url = false
    for at, part in (flag .. ","):gmatch("()([^,]*),") do
      local trimmed = part:match("^%s*(.-)%s*$")
      if trimmed:find("^unix:") then
        addresses[#addresses + 1] = flag:match("%S.*", at --[[@as integer]])
        break
      elseif is_in_url and not is_address(trimmed) then
        addresses[#addresses] = addresses[#addresses] .. "," .. part
      elseif trimmed ~= "" then
        addresses[#addresses + 1], is_in_url = trimmed, M.is_url(trimmed)
      end
    end
  end
  return addresses[1] and addresses or flags -- Flags without an address are refused later.
end

---A simulation that has taken the node's keys away replaces this function.
---@param settings table
---@return boolean
function M.has_keys(settings)
  return settings.keys ~= nil
end

---What is wrong with an address that a node is to dial, or nil.
---@param address string host:port, or a URL.
---@return string|nil
function M.problem(address)
  if address:lower():find("^https?://") then
    return core.address_problem(secret.hide_url(address)) .. "; a link through HTTPS is wss://HOST/holt"
  elseif not M.is_url(address) then
    return core.address_problem(M.has_scheme(address) and secret.hide_url(address) or address)
  end
  local url, problem = require("holt.net.websocket_url").parse(address)
  if not url then
    return problem
  elseif url.user or url.password then
    return "the URL of a link has no user and password, since logs show it; the node's keys prove who it is"
  elseif #address > URL_BYTES then
    return ("the URL of a link has at most %d bytes, not %d"):format(URL_BYTES, #address)
  end
end

return M
