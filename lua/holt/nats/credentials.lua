--- A `.creds` file of NATS: a user's JWT and seed, each between two lines of dashes.
-- libnats is not given the file: with other line ends than LF it would send the seed to the server as the JWT.
-- @module holt.nats.credentials
local errors = require("holt.errors")
local text_files = require("holt.util.text")

local M = {}

local SEED = "^S" .. ("[A-Z2-7]"):rep(57) .. "$"

---@class holt.NatsCredentials
---@field jwt string
---@field seed string

---The content of each block without its spaces and line ends.
---@param text string
---@return string[]
local function blocks_of(text)
  local blocks, open = {}, nil ---@type string[], string|nil
  for line in text:gsub("\xEF\xBB\xBF", ""):gmatch("[^\r\n]+") do
    local is_border = line:find("^%s*%-%-%-.*%-%-%-%s*$")
    if is_border and open then
      blocks[#blocks + 1], open = open, nil
    elseif is_border then
      open = ""
    elseif open then
      open = open .. line:gsub("%s", "")
    end
  end
  blocks[#blocks + 1] = open
  return blocks
end

---No error quotes the file.
---@param path string
---@return holt.NatsCredentials|nil
---@return holt.Error? err
function M.read(path)
  local text, err = text_files.read(path)
  if not text then
    return errors.fail("permission", "cannot read the credentials: " .. assert(err).message)
  end
  local found = {}
  for _, block in ipairs(blocks_of(text)) do
    if block:find(SEED) then
      found.seed = found.seed or block
    elseif block:find("^[%w_=-]+%.[%w_=.-]+$") then
      found.jwt = found.jwt or block
    end
  end
  if not (found.jwt and found.seed) then
    local advice = "the credentials file %s has no %s between lines of dashes; `nsc generate creds` writes such a file"
    return errors.fail("permission", advice:format(path, found.jwt and "seed" or "JWT"))
  end
  return found
end

return M
