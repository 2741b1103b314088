--- Keys of nodes for TLS, made by the program openssl, as an authority outside holt makes them.
local nodes = require("holt.test")

local M = {}

local CONFIG = [[
[ca]
default_ca = ours
[ours]
dir = DIR
database = DIR/index
serial = DIR/serial
certificate = DIR/ca.pem
private_key = DIR/ca.key
new_certs_dir = DIR
default_md = sha256
default_crl_days = 30
unique_subject = no
policy = any
[any]
commonName = supplied
]]

local NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"

local count = 0

local function run(command)
  local pipe <close> = assert(io.popen("unset LD_PRELOAD; " .. command .. " 2>&1"))
  local said = pipe:read("a")
  local ok = pipe:close()
  assert(ok, said)
end

---@class spec.Authority
---@field folder string Where its files lie; nodes' keys too, so that `revoked.crl` is beside them.
local Authority = {}
Authority.__index = Authority

local function openssl(self, ...)
  run((("openssl " .. string.format(...)):gsub("DIR", self.folder)))
end

---A new authority in a folder of its own.
---@param days? integer Default 900.
---@return spec.Authority
function M.authority(days)
  count = count + 1
  local self = setmetatable({ folder = nodes.folder() .. "/authority" .. count }, Authority)
  run(("mkdir %s && touch %s/index && echo 01 > %s/serial"):format(self.folder, self.folder, self.folder))
  nodes.write("authority" .. count .. "/config", (CONFIG:gsub("DIR", self.folder)))
  openssl(self, "req -x509 -new " .. NEW_KEY .. " -addext keyUsage=keyCertSign,cRLSign" -- Python 3.13 demands this extension.
    .. " -keyout DIR/ca.key -subj '/CN=authority' -days %d -out DIR/ca.pem", days or 900)
  return self
end

---Make the keys of a node, again if it has some; returns their file.
---@param name string
---@param days? integer Default 300; with 0 the certificate has expired.
---@param delay? integer Days until it becomes valid.
---@return string path
function Authority:issue(name, days, delay)
  openssl(self, "req -new " .. NEW_KEY .. " -keyout DIR/%s.key -subj '/CN=%s' -out DIR/%s.csr", name, name, name)
  local span = days == 0 and "-startdate 20200101000000Z -enddate 20200102000000Z" or "-days " .. (days or 300)
  if delay then
    span = span .. os.date("! -startdate %Y%m%d%H%M%SZ", os.time() + delay * 86400)
  end
  openssl(self, "ca -batch -notext -config DIR/config %s -in DIR/%s.csr -out DIR/%s.crt", span, name, name)
  run(("cd %s && cat %s.key ca.pem %s.crt > new && mv new %s.pem"):format(self.folder, name, name, name))
  return ("%s/%s.pem"):format(self.folder, name)
end

---Revoke the present certificate of a node: the list lies beside all keys.
---@param name string
function Authority:revoke(name)
  openssl(self, "ca -config DIR/config -revoke DIR/%s.crt", name)
  openssl(self, "ca -config DIR/config -gencrl -out DIR/new.crl")
  run(("mv %s/new.crl %s/revoked.crl"):format(self.folder, self.folder))
end

---What `holt keys init` and `holt keys issue NAME` make, without starting a program for each. It adds only what is missing.
---@param folder string
---@param ... string The names of nodes that get all permissions.
function M.provide(folder, ...)
  local grants = {}
  for i, name in ipairs({ ... }) do
    grants[i] = { name = name, file = name .. ".keys", rules = "" }
  end
  require("holt.cli.keys.provide")(folder, grants)
end

return M
