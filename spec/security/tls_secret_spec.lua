-- Keys as the three files of a TLS secret.
local files = require("spec.helper.files")
local holt = require("holt")
local keys = require("spec.helper.keys")
local test = require("holt.test")
local volume = require("spec.helper.volume")

local DAY = 24 * 60 * 60
local SCRIPT = [[
  require("holt.link.tls").interval = 0.02
  node = require("holt").node { log_level = "info" }
  web = node:http { listen = "127.0.0.1:0", tls = true }]]

describe("a folder of keys", function()
  local authority

  before_each(function()
    authority = keys.authority()
  end)

  local function issue(name, days)
    authority:issue(name, days)
    local stem = authority.folder .. "/" .. name
    return { ["tls.crt"] = files.read(stem .. ".crt"), ["tls.key"] = files.read(stem .. ".key"),
      ["ca.crt"] = files.read(authority.folder .. "/ca.pem") }
  end

  local function mount(name, texts)
    local sources, folder = {}, test.folder() .. "/secret-" .. name
    for file, text in pairs(texts) do
      sources[#sources + 1] = test.write(file, text)
    end
    volume.publish(folder, sources)
    return folder
  end

  local function start(name, texts, other)
    return test.start({ name = name, script = SCRIPT, connect = { other }, flags = { "--keys=" .. mount(name, texts) } })
  end

  it("serves links and HTTPS, and is renewed in place", function()
    local a = start("a", issue("a", 100))
    local renewed = issue("a", 200)
    mount("a", renewed)
    a:wait_output("new keys are in use")
    local ends = start("b", issue("b"), a):wait_for("node:status().peers[1].certificate_until")
    assert.near(200, (ends - os.time()) / DAY, 1)
    local address = a:eval("web.url"):match("//([^/]+)")
    test.wait_until("HTTPS shows the new certificate", function()
      return assert(holt.process.run({ "openssl", "s_client", "-connect", address })).stdout:find(renewed["tls.crt"], 1, true)
    end)
    assert.not_matches("chmod", a:output())
  end)

  it("may have the certificate and the key in both of their files", function()
    local texts = issue("hub")
    local both = texts["tls.crt"] .. texts["tls.key"]
    texts["tls.crt"], texts["tls.key"] = both, both
    local hub = test.start { name = "hub", script = SCRIPT, flags = { "--keys", mount("hub", texts) } }
    assert.is_number((hub:eval("node:status().certificate.expires")))
  end)

  it("keeps the former keys while the secret is damaged, and takes a revocation list #slow", function()
    local texts = issue("a")
    local a = start("a", texts)
    mount("a", { ["tls.crt"] = texts["tls.crt"], ["tls.key"] = texts["tls.key"], ["ca.crt"] = "" })
    a:wait_output("the former keys stay in use: [^\n]*ca%.crt")
    local b = start("b", issue("b"), a)
    b:wait_links(1)
    authority:revoke("b")
    texts["revoked.crl"] = files.read(authority.folder .. "/revoked.crl")
    mount("a", texts)
    b:wait_output("revoked")
  end)

  it("may have files as Windows saves them, and `holt keys show` reads it #slow", function()
    local texts = issue("a")
    for file, text in pairs(texts) do
      texts[file] = "\u{FEFF}" .. text:gsub("\n$", ""):gsub("\n", "\r\n")
    end
    local folder = mount("a", texts)
    local node <close> = holt.node({ keys = folder .. "/" })
    assert.equal("a", node.name)
    local shell = test.holt("keys", "show", folder, "--json")
    assert.equal(0, (shell:wait()))
    assert.equal("a", holt.json.decode(shell:output("stdout"):match("[^\n]+")).name)
  end)

  it("names the file that is missing, empty, cut or still in base64 #slow", function()
    local texts = issue("a")
    for _, file in ipairs({ "tls.crt", "tls.key", "ca.crt" }) do
      local whole = texts[file]
      for _, damaged in ipairs({ false, "", whole:sub(1, 100), holt.base64.encode(whole) }) do
        texts[file] = damaged or nil
        assert.error_matches(function() holt.node({ keys = mount("a", texts) }) end, "secret%-a/" .. file)
      end
      texts[file] = whole
    end
  end)
end)
