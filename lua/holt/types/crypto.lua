---@meta holt.types.crypto
-- luacheck: ignore 241
-- Digests, random bytes, UUIDs, encodings and times. See docs/use/libraries.md#digests-and-signatures.

---@class holt
local holt = {}

---How a result is written. Without an encoding it is bytes.
---@alias holt.Encoding "hex"|"base64"|"base64url"

---SHA-1 is broken as a digest; use it only where a protocol asks for it.
---@alias holt.HashAlgorithm "sha256"|"sha384"|"sha512"|"sha224"|"sha1"

---Digests, signatures and random bytes. A `text` can be binary. Without `encoding`, results are raw bytes.
---@class holt.Crypto
local crypto = {}

---The SHA-256 of a text.
---@param text string
---@param encoding? holt.Encoding
---@return string digest
function crypto.sha256(text, encoding) end

---The SHA-384 of a text.
---@param text string
---@param encoding? holt.Encoding
---@return string digest
function crypto.sha384(text, encoding) end

---The SHA-512 of a text.
---@param text string
---@param encoding? holt.Encoding
---@return string digest
function crypto.sha512(text, encoding) end

---Begin a digest of many pieces, such as those of a large file.
---@param algorithm holt.HashAlgorithm
---@return holt.Hash
function crypto.hash(algorithm) end

---The HMAC of a text under a key. Compare signatures with `equal`.
---@param algorithm holt.HashAlgorithm
---@param key string
---@param text string
---@param encoding? holt.Encoding
---@return string signature
function crypto.hmac(algorithm, key, text, encoding) end

---Whether both are strings with the same bytes. The time it takes depends only on their lengths. nil equals nothing.
---@param a any
---@param b any
---@return boolean
function crypto.equal(a, b) end

---A string of unpredictable bytes, for keys and tokens. In a simulation they follow the seed.
---@param count integer Bytes before encoding, up to 16 MiB.
---@param encoding? holt.Encoding
---@return string bytes
function crypto.random(count, encoding) end

holt.crypto = crypto

---What `holt.crypto.hash` returns.
---@class holt.Hash
local Hash = {}

---Add a piece.
---@param text string
---@return holt.Hash self
function Hash:update(text) end

---The digest of the pieces so far. More may follow.
---@param encoding? holt.Encoding
---@return string digest
function Hash:digest(encoding) end

---UUIDs, as 36 characters in lower case.
---@class holt.Uuids
local uuid = {}

---A random UUID.
---@return string
function uuid.v4() end

---A UUID that begins with the time. The UUIDs of one process ascend, even if the clock goes back. Between processes the order is as good
---as their clocks.
---@return string
function uuid.v7() end

holt.uuid = uuid

---Bytes as base64.
---@class holt.Base64
local base64 = {}

---The base64 with `+`, `/` and padding, on one line.
---@param bytes string
---@return string text
function base64.encode(bytes) end

---The base64 with `-` and `_`, without padding: for URLs, file names and JSON Web Tokens.
---@param bytes string
---@return string text
function base64.encode_url(bytes) end

---Read either alphabet, with or without padding. Spaces and line ends are skipped.
---@param text string
---@return string|nil bytes
---@return holt.Error? err codec
function base64.decode(text) end

holt.base64 = base64

---Bytes as hexadecimal digits.
---@class holt.Hex
local hex = {}

---Two digits for each byte, in lower case.
---@param bytes string
---@return string text
function hex.encode(bytes) end

---Read pairs of digits, in either case.
---@param text string
---@return string|nil bytes
---@return holt.Error? err codec
function hex.decode(text) end

holt.hex = hex

---The wall clock, the calendar, and times as text (RFC 3339).
---@class holt.Time
local time = {}

---@class holt.TimeFormatOptions
---@field digits? integer Digits after the second, 0 to 6, cut and not rounded. Default 3.
---@field offset? integer Seconds ahead of UTC, in whole minutes. Default 0.
---@field zone? string Instead of `offset`: "utc", "local", or a name such as "Europe/Berlin".
---@field pattern? string Instead of RFC 3339: a pattern of `os.date`, such as "%Y-%m". `%Z` is the option `zone`, or else the offset.

---@class holt.TimeAddOptions
---@field years? integer
---@field months? integer
---@field days? integer They are added after the years and months. Each amount may be negative.
---@field zone? string Whose calendar and clocks count: "utc", "local", or a name such as "Europe/Berlin". Without it, UTC.

---Seconds since 1970, with fractions. This clock can jump; measure durations with `holt.now`.
---@return number seconds
function time.now() end

---A time as text, such as "2030-01-31T12:00:00.000Z".
---@param seconds? number Since 1970, within the years 0000 to 9999. Default: now.
---@param options? holt.TimeFormatOptions
---@return string text
function time.format(seconds, options) end

---Read a time with `Z` or an offset, or PostgreSQL's `timestamptz`. A leap second counts as the second after it. The result keeps
---microseconds until the year 2242.
---
--- - Besides RFC 3339 it takes `t` and `z`, a space for `T` or before the offset, a comma before the fraction, `+0200` and `+02`.
--- - From PostgreSQL it takes offsets with seconds, `BC`, years above 9999, and `infinity` and `-infinity` as `math.huge` and its negative.
--- - In PostgreSQL's `DateStyle`s `SQL`, `Postgres` and `German` it refuses ambiguous dates (`02/03/2030`) and zones (`CST`, `IST`, `PST`).
---   It reads `UTC` and other common names with their usual offsets, even if the server's `TimeZone` is `UTC+3`.
---@param text string
---@return number|nil seconds Since 1970; an integer if the text has no fraction.
---@return holt.Error? err codec
function time.parse(text) end

---The same time of day, so many years, months and days later. A day that the month lacks becomes its last day. If clocks go back and the
---time occurs twice, the result is the first; if they skip an hour, 02:30 becomes 03:30.
---@param seconds number Since 1970, within the years 0000 to 9999.
---@param amounts holt.TimeAddOptions
---@return number seconds
function time.add(seconds, amounts) end

holt.time = time
