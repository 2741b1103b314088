--- `holt.crypto`: SHA-2, HMAC, comparison in constant time and random bytes.
-- @module holt.crypto
local arguments = require("holt.util.arguments")
local base64 = require("holt.base64")
local core = require("holt.core")
local options = require("holt.util.options")

local M = {}

local RANDOM_MAX = 16 << 20
local ALGORITHMS = { sha224 = true, sha256 = true, sha384 = true, sha512 = true, sha1 = true }
local ENCODINGS = { hex = core.to_hex, base64 = core.to_base64, base64url = base64.encode_url }

-- The message does not quote the value: with swapped arguments it is the key.
---@param what string
---@param algorithm any
---@return string
local function check_algorithm(what, algorithm)
  if not ALGORITHMS[algorithm] then
    arguments.refuse(what, 'the first argument must be "sha256", "sha384", "sha512", "sha224" or "sha1"')
  end
  return algorithm
end

---@param what string
---@param bytes string
---@param encoding any
---@return string
local function encode(what, bytes, encoding)
  if encoding == nil then
    return bytes
  elseif not ENCODINGS[encoding] then
    arguments.refuse(what, 'the encoding must be "hex", "base64" or "base64url"; without one the result is bytes')
  end
  return ENCODINGS[encoding](bytes)
end

for _, algorithm in ipairs({ "sha256", "sha384", "sha512" }) do
  local what = "holt.crypto." .. algorithm
  M[algorithm] = function(text, encoding)
    return encode(what, core.digest(algorithm, arguments.string(what, "text", text)), encoding)
  end
end

---@param algorithm holt.HashAlgorithm
---@param key string
---@param text string
---@param encoding? holt.Encoding
---@return string
function M.hmac(algorithm, key, text, encoding)
  local what = "holt.crypto.hmac"
  check_algorithm(what, algorithm)
  return encode(what, core.hmac(algorithm, arguments.string(what, "key", key), arguments.string(what, "text", text)), encoding)
end

---@class holt.HashState: holt.Hash
---@field package state holt.CoreHash
local Hash = {}
Hash.__index = Hash
Hash.__name = "holt.hash"

---@param text string
---@return holt.Hash
function Hash:update(text)
  self.state:update(arguments.string("hash:update", "text", text))
  return self
end

---@param encoding? holt.Encoding
---@return string
function Hash:digest(encoding)
  return encode("hash:digest", self.state:digest(), encoding)
end

options.take_none(Hash, "hash:", "update digest")
options.check_self(Hash, "hash", "update digest")

---@param algorithm holt.HashAlgorithm
---@return holt.Hash
function M.hash(algorithm)
  return setmetatable({ state = core.hash(check_algorithm("holt.crypto.hash", algorithm)) }, Hash)
end

---@param a any
---@param b any
---@return boolean
function M.equal(a, b)
  return type(a) == "string" and type(b) == "string" and core.is_same_secret(a, b)
end

---@param count integer
---@param encoding? holt.Encoding
---@return string
function M.random(count, encoding)
  if type(count) ~= "number" or count % 1 ~= 0 or count < 0 or count > RANDOM_MAX then
    arguments.refuse("holt.crypto.random", "expected a whole number of bytes up to 16 MiB, got %s",
      math.type(count) and count or type(count))
  end
  return encode("holt.crypto.random", core.random_bytes(count), encoding)
end

options.take_none(M, "holt.crypto.", "sha256 sha384 sha512 hash hmac equal random")

return M
