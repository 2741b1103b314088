-- Tags: sample=3
local core = require("holt.core")
local json = require("holt.json")
local nodes = require("holt.test")

describe("holt keys", function()
  local dir
  local count = 0

  local function keys(verb, ...)
    local program = nodes.holt("keys", verb, "--dir=" .. dir, ...)
    return program:wait(), program:output("stdout"), program:output("stderr")
  end

  -- Standard output of a command that has to succeed.
  local function done(...)
    local code, out, told = keys(...)
    assert.equal(0, code, told)
    return out, told
  end

  local function read(name)
    local file <close> = assert(io.open(dir .. "/" .. name))
    return file:read("a")
  end

  local function write(name, text)
    local file <close> = assert(io.open(dir .. "/" .. name, "w"))
    file:write(text)
  end

  -- The node's certificate in a text of PEM.
  local function own(text)
    local found = assert(core.keys_read(text))
    assert.is_true(found.certificates[1].has_key)
    return found.certificates[1], found
  end

  before_each(function()
    count = count + 1
    dir = nodes.folder() .. "/keys" .. count
    done("init")
  end)

  it("gives a node one file with all it needs, and says what to type next", function()
    local out, told = done("issue", "n2")
    assert.equal(dir .. "/n2.keys", out)
    assert.matches("scp " .. dir .. "/n2.keys HOST:\n  holt run node.lua --name n2 --keys n2.keys", told, 1, true)
    local node, found = own(read("n2.keys"))
    assert.same({ "n2", true, false }, { node.name, node.is_vouched, node.is_revoked })
    assert.same({ 2, 1, true }, { #found.certificates, #found.lists, found.certificates[2].is_authority })
    assert.equal(365, (node.expires - node.from) // 86400)
    assert.falsy(read("n2.keys"):find(read("authority.key"), 1, true))
  end)

  it("lets no other user read what it writes", function()
    done("issue", "n2")
    for _, name in ipairs({ "", "/authority.key", "/n2.keys", "/issued.ndjson" }) do
      assert.is_false(core.path_is_shared(dir .. name), name)
    end
    os.execute("unset LD_PRELOAD; chmod 755 " .. dir .. "; chmod 644 " .. dir .. "/n2.keys")
    local _, told = done("issue", "n3")
    assert.matches("warning: other users of this machine may look into", told, 1, true)
    _, told = done("show", dir .. "/n2.keys")
    assert.matches("may read the private key in .*n2%.keys; chmod 600", told)
  end)

  it("takes names and rules as they are, into certificate and index", function()
    for _, name in ipairs({ "a/b%c", ".hidden", "-x", ("ü"):rep(32), "it's" }) do
      local file = done("issue", "--allow", "emit a.*", "--allow=hear b.>", "--deny", "call >", "--", name):match("[^/]*$")
      assert.equal(name, own(read(file)).name)
      assert.equal("allow emit a.*;allow hear b.>;deny call >", own(read(file)).rules)
      assert.matches(name, done("show"), 1, true)
    end
  end)

  it("renews with the rules of the last certificate, which stays good", function()
    done("issue", "n2", "--deny", "call admin.>", "--days", "20")
    local before = own(read("n2.keys"))
    done("renew", "n2")
    local after = own(read("n2.keys"))
    assert.are_not.equal(before.serial, after.serial)
    assert.equal("deny call admin.>", after.rules)
    done("renew", "n2", "--no-rules")
    assert.is_nil(own(read("n2.keys")).rules)
    done("renew", "n2", "--deny", "emit >")
    assert.equal("deny emit >", own(read("n2.keys")).rules)
    assert.matches("replaced +deny call admin.>$", done("show"))
  end)

  it("adds a deny rule to the previous rules once, and prints the result", function()
    local _, told = done("issue", "till", "--allow", "use shop", "--allow", "write till.>")
    assert.matches("till has these rules: allow use shop; allow write till.>\n", told, 1, true)
    done("renew", "till", "--deny", "write till.prices")
    done("revoke", "till")
    _, told = done("issue", "till", "--deny", " write  till.prices", "--deny", "read till.log")
    assert.equal("allow use shop;allow write till.>;deny write till.prices;deny read till.log", own(read("till.keys")).rules)
    assert.matches("rules: allow use shop; allow write till.>; deny write till.prices; deny read till.log\n", told, 1, true)
    assert.not_matches("dropped", told)
  end)

  it("says that the previous certificate keeps its rules, if they change and it is valid", function()
    done("issue", "till")
    assert.not_matches("keeps its rules", (select(2, done("renew", "till"))))
    assert.matches("previous certificate keeps its rules", (select(2, done("renew", "till", "--deny", "read pay"))))
    done("revoke", "till")
    assert.not_matches("keeps its rules", (select(2, done("issue", "till", "--allow", "read menu"))))
  end)

  it("names the rules that --allow and --no-rules drop", function()
    done("issue", "till", "--allow", "use shop", "--allow", "read menu", "--deny", "read pay")
    local _, told = done("renew", "till", "--allow", "use shop")
    assert.matches("dropped: allow read menu; deny read pay\n", told, 1, true)
    _, told = done("renew", "till", "--no-rules", "--deny", "emit >")
    assert.equal("deny emit >", own(read("till.keys")).rules)
    assert.matches("dropped: allow use shop\n", told, 1, true)
    assert.matches("till has no rules", (select(2, done("renew", "till", "--no-rules"))))
    assert.equal(1, (keys("renew", "till", "--no-rules", "--allow", "use shop")))
  end)

  it("revokes all certificates of a name, and tells the files of all other nodes", function()
    for _, name in ipairs({ "n1", "n2", "n3" }) do
      done("issue", name)
    end
    local stolen = read("n2.keys")
    done("renew", "n2")
    local renewed, number = read("n2.keys"), own(read("n1.keys")) and select(2, own(read("n1.keys"))).lists[1].number
    local out, told = done("revoke", "n2")
    assert.equal(dir .. "/revoked.crl", out)
    assert.matches("scp " .. dir .. "/revoked.crl HOST:", told, 1, true)
    assert.is_nil(io.open(dir .. "/n2.keys"))
    assert.is_true(own(stolen .. read("revoked.crl")).is_revoked)
    assert.is_true(own(renewed .. read("revoked.crl")).is_revoked)
    for _, name in ipairs({ "n1", "n3" }) do
      local node, found = own(read(name .. ".keys"))
      assert.same({ false, 1 }, { node.is_revoked, #found.lists })
      assert.is_true(found.lists[1].number > number)
      assert.is_truthy(read(name .. ".keys"):find(read("revoked.crl"), 1, true))
    end
    assert.equal(1, (keys("renew", "n2")))
    done("issue", "n2")
    assert.is_false(own(read("n2.keys")).is_revoked)
  end)

  it("keeps the rules of a revoked name that is issued again, unless the flags say otherwise", function()
    local function again(...)
      done("revoke", "shop")
      done("issue", "shop", ...)
      return own(read("shop.keys")).rules
    end
    done("issue", "shop", "--allow", "share sales")
    assert.equal("allow share sales", again())
    assert.equal("allow emit sold", again("--allow", "emit sold"))
    assert.is_nil(again("--no-rules"))
  end)

  it("keeps expired certificates on the list, and makes a lost list anew", function()
    done("issue", "n1")
    done("issue", "n2")
    local first, second = read("n1.keys"), read("n2.keys")
    done("revoke", "n1")
    os.remove(dir .. "/revoked.crl")
    done("issue", "n3")
    assert.is_true(own(first .. read("revoked.crl")).is_revoked)
    write("issued.ndjson", (read("issued.ndjson"):gsub('"expires":"%d+', '"expires":"2020', 1)))
    done("revoke", "n2")
    assert.is_true(own(first:gsub("%-+BEGIN X509 CRL.*", "") .. read("revoked.crl")).is_revoked)
    assert.is_true(own(second .. read("revoked.crl")).is_revoked)
    assert.matches("n1 +2020%-%d%d%-%d%d +0  revoked", done("show"))
  end)

  it("revokes the expired certificates of a name too, and none that is issued later", function()
    local function is_revoked(text)
      return own(text:gsub("%-+BEGIN X509 CRL.*", "") .. read("revoked.crl")).is_revoked
    end
    done("issue", "n1")
    done("issue", "n2")
    local first = read("n1.keys")
    write("issued.ndjson", (read("issued.ndjson"):gsub('"expires":"%d+', '"expires":"2020')))
    done("renew", "n1")
    done("revoke", "n1")
    done("issue", "n1")
    assert.same({ true, false, false }, { is_revoked(first), is_revoked(read("n1.keys")), is_revoked(read("n2.keys")) })
  end)

  it("shows how long certificates are good, for people and for programs", function()
    done("issue", "short", "--days", "29")
    done("issue", "long", "--allow", "emit a", "--allow", "emit b")
    local out = done("show")
    assert.equal("name   good until  days left  state      rules\n"
      .. "long   DATE        365  good       allow emit a; allow emit b\n"
      .. "short  DATE         29  ends soon", (out:gsub("%d+%-%d+%-%d+", "DATE")))
    local long = json.decode(done("show", "--json"):match("^[^\n]+"))
    assert.same({ "long", 365, "good", { "allow emit a", "allow emit b" } }, { long.name, long.days_left, long.state, long.rules })
    assert.matches("^node       long\nstate      good, 365 days left\n", done("show", "long"))
    assert.matches("issuer     holt authority %x+\n.*\n\nauthority  holt authority", done("show", dir .. "/long.keys"))
  end)

  it("shows files of other authorities", function()
    done("issue", "n1")
    local mine = read("n1.keys")
    count, dir = count + 1, dir .. "-other"
    done("init")
    done("issue", "n9")
    write("mixed.pem", read("n9.keys"):match("^.-END CERTIFICATE%-+\n") .. mine:match("%-+BEGIN PRIVATE.-END PRIVATE KEY%-+\n"))
    local out, told = done("show", dir .. "/mixed.pem")
    assert.matches("node       n9\n.*issuer     holt authority %x+, which is NOT in this file", out)
    assert.matches("the private key in .* fits none of its certificates", told)
  end)

  it("says what to do when something is missing, there already, or wrong", function()
    done("issue", "gauge")
    local text = read("gauge.keys")
    write("cut.keys", text:sub(1, 300))
    write("text.keys", "hello")
    for said, words in pairs({
      ["keys init: .*authority%.pem exists already, and is not replaced; holt keys issue NAME %-%-dir"] = { "init" },
      ["keys issue: gauge has a certificate, good until %S+; holt keys renew gauge %-%-dir %S+ makes a new one"] = { "issue", "gauge" },
      ["keys renew: .* no certificate for 'guage', did you mean gauge%?"] = { "renew", "guage" },
      ["keys revoke: .* no certificate for 'zzzzzz'; holt keys show %-%-dir %S+ lists them"] = { "revoke", "zzzzzz" },
      ["keys issue: the node name 'a b' has a space or a control character"] = { "issue", "a b" },
      ["keys issue: the node name 'x+' has 65 bytes; 1 to 64 are allowed"] = { "issue", ("x"):rep(65) },
      ["keys issue: %-%-allow 'emit a;deny emit b': one rule at a time"] = { "issue", "n2", "--allow", "emit a;deny emit b" },
      ["keys issue: .*emitt"] = { "issue", "n2", "--allow", "emitt a" },
      ["keys show: .*cut%.keys: part 1 of the PEM text is cut or garbled"] = { "show", dir .. "/cut.keys" },
      ["keys show: .*text%.keys: there is no PEM text"] = { "show", dir .. "/text.keys" },
      ["keys show: nothing%.keys: No such file or directory"] = { "show", "nothing.keys" },
    }) do
      local code, out, told = keys(table.unpack(words))
      assert.same({ 1, "" }, { code, out }, said)
      assert.matches(said, told)
    end
    write("issued.ndjson", read("issued.ndjson") .. '{"name":"n2"}\n')
    assert.matches("issued%.ndjson:2 is damaged", select(3, keys("show")))
    assert.equal(text, read("gauge.keys"))
    write("issued.ndjson", "")
    write("authority.key", read("authority.key"):sub(1, 100))
    assert.matches("authority%.key: part 1 of the PEM text is cut or garbled .*take the file from a backup", select(3, keys("issue", "n1")))
    dir = dir .. "/none"
    assert.matches("there is no certificate authority in the directory %S+; holt keys init %-%-dir %S+ makes one",
      select(3, keys("issue", "n1")))
    assert.is_nil(io.open(dir))
  end)

  it("leaves the old file whole when the new one cannot be written", function()
    done("issue", "n1")
    local before = read("n1.keys")
    local pipe = assert(io.popen(("unset LD_PRELOAD; ulimit -f 1; %s keys renew n1 --dir %s 2>&1"):format(nodes.executable, dir)))
    local told = pipe:read("a")
    assert.same({ nil, "exit", 1 }, { pipe:close() })
    assert.matches("disk_full", told)
    assert.equal(before, read("n1.keys"))
    assert.is_nil(io.open(dir .. "/unfinished"))
    done("renew", "n1")
  end)

  it("begins an authority anew after a full disk or a kill, and never replaces one that has signed something", function()
    dir = dir .. "/new"
    local pipe = assert(io.popen(("unset LD_PRELOAD; ulimit -f 1; %s keys init --dir %s 2>&1"):format(nodes.executable, dir)))
    assert.matches("disk_full", pipe:read("a"))
    pipe:close()
    assert.is_nil(io.open(dir .. "/authority.key"))
    done("init")
    os.remove(dir .. "/authority.pem") -- it is written last
    assert.matches("holt keys init %-%-dir %S+ makes one", select(3, keys("issue", "n1")))
    assert.matches("authority%.key is left over from an unfinished authority.*; delete it and try again", select(3, keys("init")))
    os.remove(dir .. "/authority.key")
    done("init")
    done("issue", "n1")
    os.remove(dir .. "/authority.pem")
    assert.matches("take authority%.pem from a backup", select(3, keys("init")))
  end)

  it("changes a folder one command at a time", function()
    local folder <close> = assert(core.keys_folder(dir))
    assert.matches("is in use by another process", select(3, keys("issue", "n1")))
    assert.equal("", done("show"))
    folder:close()
    done("issue", "n1")
  end)

  it("still lists the keys of shared objects, whatever their name", function()
    local node = nodes.start({ name = "n1", script = [[
      node = require("holt").node { cluster = { name = "keys", members = 1, election_timeout = 0.3, heartbeat = 0.03 } }]] })
    node:eval([[
      assert(node:ready(20))
      for _, name in ipairs({ "stock", "show" }) do assert(node:map(name):set("of " .. name, 1)) end
      return true]])
    local function objects(...)
      local program = nodes.holt({ env = { HOLT_CONTROL = node.control }, "keys", ... })
      return program:wait(), program:output()
    end
    assert.same({ 0, "of stock" }, { objects("stock") })
    assert.same({ 0, "of show" }, { objects("show", "--control=" .. node.control) })
    assert.same({ 0, "of show" }, { objects("show", "--control", node.control) })
    assert.matches("map +1  show", select(2, objects()))
    assert.matches("did you mean: holt keys issue", select(2, objects("isue")))
    assert.matches("did you mean: holt keys show", select(2, objects("list")))
  end)
end)
