--- Certificates of intermediate authorities, made by the program openssl.
local holt = require("holt")
local nodes = require("holt.test")

local MAKE = [[
set -e
sign() {
  name=$1 subject=$2 issuer=$3; shift 3
  openssl req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj "/CN=$subject" \
    -keyout $name.key -out $name.crt ${issuer:+-CA $issuer.crt -CAkey $issuer.key} "$@"
}
authority() { sign $1 $1 "$2" -addext basicConstraints=critical,CA:true -addext keyUsage=keyCertSign,cRLSign; }
leaf() { sign $1 $2 $3 -addext basicConstraints=CA:false -addext subjectAltName=DNS:$2; }
list() {
  : > index
  printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=30\n%b\n' "$3" > config
  [ -z "$2" ] || openssl ca -config config -cert $1.crt -keyfile $1.key -revoke $2.crt >&2
  openssl ca -config config -cert $1.crt -keyfile $1.key -gencrl
}
authority root; authority upper root; authority lower upper
leaf site localhost lower; leaf a a root; leaf b b lower; leaf c c lower
cat site.crt lower.crt upper.crt > ordered.pem
cat site.crt root.crt upper.crt lower.crt > shuffled.pem
mkdir empty revoking bare
for folder in empty revoking bare; do
  for name in a b c; do cat $name.crt $name.key lower.crt upper.crt root.crt > $folder/$name.keys; done
done
cat a.crt a.key root.crt > bare/a.keys
{ list lower; list upper; list root; } > empty/revoked.crl
list root upper 'crl_extensions=e\n[e]\nauthorityKeyIdentifier=keyid' > revoking/revoked.crl
]]

describe("a chain of two intermediate authorities", function()
  local folder
  setup(function()
    folder = assert(holt.process.run({ "mktemp", "-d" })).stdout:match("[^\n]+")
    local made = assert(holt.process.run({ "env", "-u", "LD_PRELOAD", "sh", "-c", MAKE }, { directory = folder }))
    assert.equal(0, made.code, made.stderr)
  end)
  teardown(function()
    holt.process.run({ "rm", "-r", folder })
  end)

  local function start(name, keys, peer)
    return nodes.start { name = name, flags = { ("--keys=%s/%s/%s.keys"):format(folder, keys, name) }, connect = { peer } }
  end

  for _, file in ipairs({ "ordered", "shuffled" }) do
    it("reaches an HTTPS client that trusts only the root, from a file that is " .. file .. " #slow", function()
      local port = nodes.free_port()
      nodes.start { name = "web", script = ([[
        node = require("holt").node {}
        node:http { listen = "127.0.0.1:%d", tls = { certificate = "%s/%s.pem", key = "%s/site.key" } }
      ]]):format(port, folder, file, folder) }
      local client = { "env", "-u", "LD_PRELOAD", "openssl", "s_client", "-verify_return_error", "-showcerts", "-CAfile", "root.crt" }
      client[#client + 1] = "127.0.0.1:" .. port
      local said = assert(holt.process.run(client, { directory = folder, input = "", timeout = 20 }))
      assert.equal(0, said.code, said.stderr)
      local sent = {}
      for name in said.stdout:gmatch("%d s:CN ?= ?(%w+)") do
        sent[#sent + 1] = name
      end
      assert.same({ "localhost", "lower", "upper" }, sent)
    end)
  end

  it("reaches a node that trusts only the root", function()
    start("b", "bare", start("a", "bare")):wait_links(1)
  end)

  it("links nodes that have the revocation lists of all three authorities", function()
    start("b", "empty", start("c", "empty")):wait_links(1)
  end)

  it("is refused when the root has revoked the upper one", function()
    local a = start("a", "revoking")
    local b = start("b", "bare", a)
    a:wait_output("the certificate of 'upper' was revoked")
    b:wait_output("refused this node's certificate: it was revoked")
  end)
end)
