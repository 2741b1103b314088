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

  it("serves HTTPS with a byte-order mark, comments or CR LF #slow", function()
    local made = certificates.get()
    for name, save in pairs(saved.readable) do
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

  it("is refused with its line and the mend if OpenSSL would miss a block", function()
    local block = "-----BEGIN X509 CRL-----\nAAAA\nAAAA\n-----END X509 CRL-----\n"
    for text, words in pairs({
      [block .. "\n\u{FEFF}" .. block] = "line 6 has .* without a byte%-order mark",
      [block:gsub("\n$", "") .. block] = "line 4 has .* on a line of its own",
      [block .. "  " .. block] = "line 5 has .* on a line of its own",
      [saved.refused.CR("# lists\n" .. block)] = "line 1 has .* LF or CR LF",
      [saved.refused["blank lines"](block)] = "line 3 is blank.* remove that line",
      [saved.refused["UTF-16"](block)] = "line 1 is not UTF%-8 .* iconv",
    }) do
      assert.matches("^a%.pem: " .. words, select(2, pem.decode(text, "a.pem")).message)
    end
    assert(pem.decode(block .. block:gsub("[^\n]+", "# %0"), "a.pem"))
  end)

  it("is refused by a server and by a client, which checks it again after a change", function()
    local made = certificates.get()
    local url = webs.serve({ tls = { certificate = made.certificate, key = made.key } }).url:gsub("127.0.0.1", certificates.NAME)
    for name, save in pairs(saved.refused) do
      local path = test.write("ca.pem", files.read(made.authority))
      assert.equal(200, assert(holt.http.request(url .. "/live", { authority = path, proxy = "" })).status)
      test.write("ca.pem", save(files.read(made.authority)))
      assert.matches(path .. ": line ", select(2, holt.http.request(url .. "/live", { authority = path, proxy = "" })).message, 1, true)
      local keys = test.write(name, save(files.read(made.certificate) .. files.read(made.key)))
      assert.matches(keys .. ": line ", select(2, net_tls.context(net_tls.check_server("listen", keys))).message, 1, true)
    end
  end)

  it("may have the blank line that ends the headers of an encrypted key", function()
    local key = "-----BEGIN EC PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA\n-----END EC PRIVATE KEY-----\n"
    assert.equal(key, pem.decode(key, "a.pem"))
  end)
end)
