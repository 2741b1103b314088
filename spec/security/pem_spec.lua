-- Files of PEM as editors save them. The connectors have a row of their conformance specs for this.
local certificates = require("spec.helper.certificates")
local files = require("spec.helper.files")
local holt = require("holt")
local net_tls = require("holt.net.tls")
local pem = require("holt.util.pem")
local saved = require("spec.helper.saved")
local test = require("holt.test")
local webs = require("spec.helper.web")

describe("a file of PEM", function()
  after_each(webs.close_all)
  teardown(certificates.remove)

  it("serves HTTPS in any form #slow", function()
    local made = certificates.get()
    for name, save in pairs(saved) do
      local keys = test.write(name, save(files.read(made.certificate) .. files.read(made.key)))
      local url = webs.serve({ tls = keys }).url:gsub("127.0.0.1", certificates.NAME)
      assert.equal(200, assert(holt.http.request(url .. "/live", { authority = made.authority, proxy = "" })).status, name)
    end
  end)

  it("may be named as both the certificate and the key, in either order", function()
    local made = certificates.get()
    local certificate, key = files.read(made.certificate), files.read(made.key)
    for _, text in ipairs({ certificate .. key, key .. certificate }) do
      local both = test.write("both.pem", text)
      local tls = { certificate = both, key = both }
      local url = webs.serve({ tls = tls }).url:gsub("127.0.0.1", certificates.NAME)
      assert.equal(200, assert(holt.http.request(url .. "/live", { authority = made.authority, proxy = "" })).status)
      assert(net_tls.context(net_tls.check_server("listen", tls)))
    end
  end)

  it("is refused without a private key, with advice for a server", function()
    local plan = net_tls.check_server("listen", certificates.get().certificate)
    assert.matches("add the certificate's key", select(2, net_tls.context(plan)).message, 1, true)
  end)

  it("is refused with two different private keys", function()
    local made = certificates.get()
    local plan = net_tls.check_server("listen", { certificate = made.client_keys, key = made.key })
    assert.matches("more than one private key", select(2, net_tls.context(plan)).message)
  end)

  it("is mended for a library only while it needs that, and follows a renewal", function()
    local made = certificates.get()
    local first, second = files.read(made.authority), files.read(made.other_authority)
    local path = test.write("ca.pem", saved.CR(first))
    assert.equal(first, pem.mended(path))
    test.write("ca.pem", second:gsub("\n$", "") .. first)
    assert.equal(second .. first, pem.mended(path))
    test.write("ca.pem", saved.CRLF(first))
    assert.is_nil(pem.mended(path))
  end)

  it("keeps the blank line that ends the headers of an encrypted key", function()
    local key = "-----BEGIN EC PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA\n-----END EC PRIVATE KEY-----\n"
    assert.equal(key, pem.tidy(key))
  end)
end)
