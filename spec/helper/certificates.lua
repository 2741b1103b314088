--- Certificates for servers and their clients, made by the program openssl. They last until `remove`, so several specs share them.
local holt = require("holt")

local M = { NAME = "localhost" }

local MAKE = [[
  unset LD_PRELOAD; cd "$(mktemp -d)"
  KEY="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
  new() { openssl req -x509 $KEY -days 2 -keyout "$1.key" -out "$1.crt" -subj "/CN=$2" "${@:3}"; }
  issue() { new "$1" "$2" -CA ours.crt -CAkey ours.key -addext basicConstraints=CA:FALSE -addext "subjectAltName=DNS:$2"; }
  new ours ours; new other other; issue server "$1"; issue client holt
  cat client.crt client.key >client.pem; chmod 600 client.pem; pwd]]

---Paths of PEM files. Only their owner can read the keys: give a copy to a server that runs as another user.
---@class spec.Certificates
---@field authority string It has issued the two certificates.
---@field other_authority string It has issued none.
---@field certificate string The server's, for M.NAME and no address.
---@field key string The server's.
---@field client_keys string Certificate and key of "holt".

local folder

---@return spec.Certificates
function M.get()
  if not folder then
    local result = assert(holt.process.run({ "bash", "-ec", MAKE, "bash", M.NAME }))
    assert(result.ok, result.stderr)
    folder = result.stdout:match("[^\n]+")
  end
  return { authority = folder .. "/ours.crt", other_authority = folder .. "/other.crt", certificate = folder .. "/server.crt",
    key = folder .. "/server.key", client_keys = folder .. "/client.pem" }
end

---For teardown.
function M.remove()
  if folder then
    assert(holt.process.run({ "rm", "-r", folder }))
    folder = nil
  end
end

return M
