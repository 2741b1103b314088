--- Keys as a folder with the files of a TLS secret: tls.crt, tls.key and ca.crt, and perhaps revoked.crl.
-- @module holt.util.tls_secret
local core = require("holt.core")
local errors = require("holt.errors")
local paths = require("holt.util.paths")
local pem = require("holt.util.pem")

local M = {}

local READS_MAX = 3
local CODES = { [2] = "not_found", [13] = "permission" } -- by errno

local FILES = {
  { name = "tls.crt", holds = "the node's certificate", label = "CERTIFICATE" },
  { name = "tls.key", holds = "its private key", label = "PRIVATE KEY" },
  { name = "ca.crt", holds = "the certificate of its authority", label = "CERTIFICATE" },
  { name = "revoked.crl", holds = "the list of revoked certificates", label = "CRL", is_optional = true },
}

---@param path string
---@return boolean
function M.is_folder(path)
  return path ~= "" and paths.exists(path .. "/.")
end

---@return string|nil text It is empty for an optional file that is missing.
---@return holt.Error? err
local function read_file(folder, file)
  local path = folder:gsub("/+$", "") .. "/" .. file.name
  local bytes, why, number = paths.read(path)
  if not bytes then
    local code = CODES[number] or "io"
    if file.is_optional and code == "not_found" then
      return ""
    end
    local advice = paths.owner_advice(number) or "a folder of keys has tls.crt, tls.key and ca.crt"
    return errors.fail(code, ("cannot read the keys: %s; %s"):format(why, advice))
  end
  local decode = file.label == "CRL" and pem.decode_lists or pem.decode
  local text, err = decode(bytes, path)
  if not text then
    return nil, err
  elseif file.is_optional and not text:find("%S") then
    return ""
  elseif not text:find(file.label .. "-----", 1, true) then
    return errors.fail("invalid", ("%s must hold %s, as PEM text (-----BEGIN …)"):format(path, file.holds))
  end
  local _, damage = core.keys_read(text)
  if damage then
    return errors.fail(damage.code, ("%s: %s"):format(path, damage.message))
  end
  return text
end

local function read_once(folder)
  local texts = {}
  for i, file in ipairs(FILES) do
    local text, err = read_file(folder, file)
    if not text then
      return nil, err
    end
    texts[i] = text
  end
  return table.concat(texts, "\n")
end

---The files of the folder as one PEM text. It does not wait.
---@param folder string
---@return string|nil text
---@return holt.Error? err
function M.read(folder)
  local text, err = read_once(folder)
  for _ = 2, READS_MAX do -- A renewal between two files would pair the old certificate with the new key.
    local former = text
    text, err = read_once(folder)
    if text == former then
      break
    end
  end
  return text, err
end

---The file with the private key, if other users may read it. Kubernetes shares a secret with the pod's group on purpose.
---@param path string A file or a folder of keys.
---@return string|nil
function M.exposed_key(path)
  if paths.exists(path .. "/..data") then
    return nil
  elseif M.is_folder(path) then
    path = path .. "/tls.key"
  end
  return core.path_is_shared(path) and path or nil
end

return M
