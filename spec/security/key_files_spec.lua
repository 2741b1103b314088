-- Files of keys and revocations that break while a node runs, and authorities that expire before their certificates.
-- Tags: sample=5
local files = require("spec.helper.files")
local holt = require("holt")
local keys = require("spec.helper.keys")
local test = require("holt.test")

local DAY = 24 * 60 * 60
local SCRIPT = [[
  require("holt.link.tls").interval = 0.02
  node = require("holt").node { log_level = "info", backoff_max = 0.1 }
  function alerts()
    local codes = {}
    for _, alert in ipairs(require("holt.monitor.alerts")(node, node:status(), {})) do codes[alert.code] = alert.level end
    return codes
  end
]]

local function start(name, path, other)
  local port = test.free_port()
  local flags = { "--keys=" .. path, "--http=127.0.0.1:" .. port }
  local node = test.start({ name = name, script = SCRIPT, connect = { other }, flags = flags })
  node:wait_for("alerts ~= nil")
  return node, port
end

local function metric(port, name)
  local text = assert(holt.http.request(("http://127.0.0.1:%d/metrics"):format(port), { proxy = "" })).body
  return tonumber(text:match("\n" .. name .. " (%S+)"))
end

local function replace(path, text)
  assert(os.rename(test.write("next", text), path))
end

local function days_until(time)
  return (time - os.time() + DAY // 2) // DAY
end

describe("a revocation list", function()
  local authority, list, office_keys, stolen_keys

  before_each(function()
    authority = keys.authority()
    list = authority.folder .. "/revoked.crl"
    office_keys = authority:issue("office")
    stolen_keys = test.write("stolen.keys", files.read(authority:issue("stolen")))
    authority:revoke("stolen")
  end)

  local function assert_refused_by(office)
    local stolen = start("stolen", stolen_keys, office)
    stolen:wait_output("revoked")
    assert.is_falsy(stolen:eval("node:status().peers[1].encrypted"))
  end

  local ACCIDENTS = {
    ["turns empty"] = function() replace(list, "") end,
    ["is removed"] = function() assert(os.remove(list)) end,
    ["is cut"] = function() replace(list, files.read(list):sub(1, 100)) end,
    ["turns into a page of a proxy"] = function() replace(list, "<html>502 Bad Gateway</html>") end,
    ["is good, and the keys of another node arrive"] = function() replace(office_keys, files.read(authority:issue("till"))) end,
    ["is good, and the keys turn empty"] = function() replace(office_keys, "") end,
  }
  for name, accident in pairs(ACCIDENTS) do
    it("stays in force, with an alert until the repair, when it " .. name, function()
      local office, port = start("office", office_keys)
      local good_list, good_keys = files.read(list), files.read(office_keys)
      accident()
      assert.matches(authority.folder, office:wait_for("node:status().certificate.file_problem"), 1, true)
      assert.equal("error", office:eval("alerts().key_files"))
      assert.equal(0, metric(port, "holt_key_files_valid"))
      assert_refused_by(office)
      replace(list, good_list)
      replace(office_keys, good_keys)
      office:wait_for("not alerts().key_files")
      assert.equal(1, metric(port, "holt_key_files_valid"))
    end)
  end

  it("stays in force through a renewal of the keys while it is empty", function()
    local office = start("office", office_keys)
    replace(list, "")
    authority:issue("office", 100)
    office:wait_for(("node:status().certificate.expires < %d"):format(os.time() + 101 * DAY))
    assert_refused_by(office)
  end)

  it("stays in force when the file of keys is cut before it", function()
    local whole = files.read(office_keys)
    replace(office_keys, whole .. files.read(list))
    assert(os.remove(list))
    local office = start("office", office_keys)
    replace(office_keys, whole)
    office:wait_for("node:status().certificate.file_problem")
    assert_refused_by(office)
  end)

  it("is replaced while the keys are empty or missing", function()
    local office = start("office", office_keys)
    for name, accident in pairs({ first = function() replace(office_keys, "") end, second = function() os.remove(office_keys) end }) do
      local shop = start(name, test.write(name .. ".keys", files.read(authority:issue(name))), office)
      shop:wait_links(1)
      accident()
      authority:revoke(name)
      shop:wait_output("revoked")
      assert.equal("error", office:eval("alerts().key_files"))
    end
    assert_refused_by(office)
  end)

  -- A node outside a cluster, which stores nothing else.
  local function start_with_data()
    local data = test.folder() .. "/data/office"
    local office = test.start({ name = "office", script = SCRIPT, flags = { "--keys=" .. office_keys, "--data=" .. data } })
    office:wait_for(("io.open(%q) ~= nil"):format(data .. "/revocations.pem"))
    assert.not_matches("PRIVATE", files.read(data .. "/revocations.pem"))
    assert.equal("700\n", assert(holt.process.run({ "stat", "-c", "%a", data })).stdout)
    return office
  end

  for _, name in ipairs({ "turns empty", "is removed", "turns into a page of a proxy" }) do
    it("stays in force through restarts when it " .. name, function()
      local office = start_with_data()
      office:stop()
      ACCIDENTS[name]()
      for _ = 1, 2 do
        office:restart()
        office:wait_for("node:status().certificate.file_problem")
      end
      assert_refused_by(office)
    end)
  end

  it("stays in force through a restart if only the file of keys had it", function()
    local whole = files.read(office_keys)
    replace(office_keys, whole .. files.read(list))
    assert(os.remove(list))
    local office = start_with_data()
    office:stop()
    replace(office_keys, whole)
    office:restart()
    assert_refused_by(office)
  end)

  it("is not recalled at a start with another authority", function()
    local office = start_with_data()
    office:stop()
    local successor = keys.authority()
    assert(os.remove(list))
    replace(office_keys, files.read(successor:issue("office")))
    office:restart()
    start("stolen", successor:issue("stolen"), office):wait_links(1)
    assert.is_nil(office:eval("node:status().certificate.file_problem"))
  end)

  it("counts in DER, also behind another list, and stops a start if that is cut", function()
    local function der_of(path)
      return assert(holt.process.run({ "openssl", "crl", "-in", path, "-outform", "DER" })).stdout
    end
    local other = test.folder() .. "/other"
    assert.equal(0, (test.holt("keys", "init", "--dir=" .. other):wait()))
    local der = der_of(list)
    for _, damaged in ipairs({ der:sub(1, 2), der:sub(1, -2), der .. "x" }) do
      replace(list, damaged)
      assert.error_matches(function() holt.node({ keys = office_keys }) end, "revoked%.crl: list %d in DER is cut")
    end
    replace(list, der_of(other .. "/revoked.crl") .. der)
    assert_refused_by((start("office", office_keys)))
  end)

  it("is named when it is cut at a start", function()
    replace(list, files.read(list):sub(1, 100))
    assert.error_matches(function() holt.node({ keys = office_keys }) end, "revoked%.crl: part 1 of the PEM text is cut")
  end)

  it("ends with its authority, even if the next one has the same name", function()
    local office = start("office", office_keys)
    local successor = keys.authority()
    assert(os.remove(list))
    replace(office_keys, files.read(successor:issue("office")))
    start("shop", successor:issue("shop"), office):wait_links(1)
    assert.is_nil(office:eval("node:status().certificate.file_problem"))
  end)

  it("counts with a byte order mark and the line ends of Windows", function()
    replace(list, "\u{FEFF}" .. files.read(list):gsub("\n", "\r\n"))
    assert_refused_by((start("office", office_keys)))
  end)

  it("stops a start if OpenSSL would miss its list", function()
    local good = files.read(list)
    for text, words in pairs({
      ["# lists\n\u{FEFF}" .. good] = "line 2 has %-+BEGIN beside other characters",
      [good:gsub(".", "%0\0")] = "line 1 is not UTF%-8 .* iconv",
      ["0\130\0\1x"] = "part 1 of the PEM text, X509 CRL, is damaged",
    }) do
      replace(list, text)
      assert.error_matches(function() holt.node({ keys = office_keys }) end, "revoked%.crl: " .. words)
    end
  end)

  for text, words in pairs({ [""] = "is empty", ["\n"] = "is empty", ["<html>"] = "is no revocation list in PEM" }) do
    it(("is warned of, and stops no start or renewal, if it begins as %d bytes without a list"):format(#text), function()
      replace(list, text)
      local office = start("office", office_keys)
      office:wait_output("revoked%.crl " .. words)
      authority:issue("office", 100)
      office:wait_output("new keys are in use")
      assert.is_nil(office:eval("node:status().certificate.file_problem"))
    end)
  end
end)

describe("the list of holt keys", function()
  local function run(...)
    local program = test.holt("keys", ...)
    assert.equal(0, program:wait(), program:output("stderr"))
  end

  it("stays in force, with an alert, when a copy brings an older one back", function()
    local folder = test.folder() .. "/keys"
    run("init", "--dir=" .. folder)
    run("issue", "office", "--dir=" .. folder)
    run("issue", "stolen", "--dir=" .. folder)
    local stolen_keys = test.write("stolen.keys", files.read(folder .. "/stolen.keys"))
    local older = files.read(folder .. "/revoked.crl")
    run("revoke", "stolen", "--dir=" .. folder)
    local without_list = files.read(folder .. "/office.keys"):gsub("%-+BEGIN X509 CRL.*", "")
    replace(folder .. "/office.keys", without_list)
    local data = test.folder() .. "/office"
    local office = test.start({ name = "office", script = SCRIPT, flags = { "--keys=" .. folder .. "/office.keys", "--data=" .. data } })
    office:wait_for(("io.open(%q) ~= nil"):format(data .. "/revocations.pem"))
    replace(folder .. "/revoked.crl", older)
    office:wait_for("alerts().key_files")
    office:restart()
    office:wait_for("alerts and alerts().key_files")
    start("stolen", stolen_keys, office):wait_output("revoked")
  end)

  it("is written again by an issue if the authority's own has turned empty", function()
    local folder = test.folder() .. "/keys"
    run("init", "--dir=" .. folder)
    replace(folder .. "/revoked.crl", "")
    run("issue", "office", "--dir=" .. folder)
    assert.matches("BEGIN X509 CRL", files.read(folder .. "/office.keys"))
  end)
end)

describe("an authority that expires before its certificates", function()
  it("gives its date to the status, the metric, the peers, the log and the alerts", function()
    local authority = keys.authority(3)
    local office, port = start("office", authority:issue("office", 300))
    local shop = start("shop", authority:issue("shop", 300), office)
    assert.equal(3, days_until(office:eval("node:status().certificate.expires")))
    assert.equal(3, days_until(metric(port, "holt_certificate_expiry_timestamp_seconds")))
    assert.equal(3, days_until(shop:wait_for("node:status().peers[1].certificate_until")))
    assert.equal("warning", office:eval("alerts().authority_expiry"))
    office:wait_output("an authority of this node's certificate ends in %d days")
  end)

  it("gives its date to holt keys show", function()
    local program = test.holt("keys", "show", keys.authority(3):issue("office", 300), "--json")
    assert.equal(0, program:wait())
    local own = holt.json.decode(program:output("stdout"):match('[^\n]*"has_key":true[^\n]*'))
    assert.same({ "ends soon", 3 }, { own.state, own.days_left })
  end)

  it("does not count once the file also has its renewed certificate", function()
    local authority = keys.authority(3)
    local path = authority:issue("office", 300)
    local command = { "env", "-u", "LD_PRELOAD", "openssl", "x509", "-in", "ca.pem", "-signkey", "ca.key", "-days", "200" }
    replace(path, files.read(path) .. assert(holt.process.run(command, { directory = authority.folder })).stdout)
    assert.equal(200, days_until(start("office", path):eval("node:status().certificate.expires")))
  end)
end)
