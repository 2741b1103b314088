--- What every connector does, with its real server. A refusal is never success, a limit is checked before the library sees the call,
-- and an error names the first real cause.
--
-- The rows are here. NAME.lua returns the column of one connector (redis.lua is a model), and NAME_conformance_spec.lua is one line:
--   require("spec.outside.conformance.rows").run("NAME")
-- Loading a column starts nothing and uses no global of busted: a quick spec and a child process load it too.
-- After each row its clients are closed, `column.stop` runs, and the programs of holt.test end.
local assert = require("luassert")
local certificates = require("spec.helper.certificates")
local holt = require("holt")
local names = require("spec.helper.names")
local saved = require("spec.helper.saved")
local test = require("holt.test")
local waiting = require("holt.test.waiting")

local M = { NAME = certificates.NAME, PASSWORD = "open sesame" }

---How a row wants the server. An empty table: no TLS and no password.
---@class spec.Situation
---@field password? string The server demands it; the column chooses the user.
---@field tls? spec.Certificates The server has `certificate` and `key`, and demands TLS.
---@field is_tls_optional? boolean With `tls`: the same port serves clients without TLS too.
---@field wants_certificate? boolean With `tls`: it demands a client's certificate from `tls.authority`.

---A server listens on 127.0.0.1 only. The rows need no more of it than this.
---@class spec.Server
---@field port integer
---@field kill fun(self: spec.Server)
---@field restart fun(self: spec.Server) On the same port.

---What a row asks of a client. The last three are the options of these names.
---@class spec.ClientWish
---@field host string
---@field port integer
---@field timeout number
---@field tls? true|holt.ClientTls
---@field password? { file: string } With it, log in as the user of `situation.password`.

---@class spec.Refusal
---@field code string
---@field says? string A part of the message.
---@field provoke fun(): any, holt.Error? Start a server, make the call that it refuses, and return the call's results.

---@class spec.Limit
---@field code string Of a call above the limit.
---@field prepare fun(): integer, (fun(amount: integer): any, holt.Error?) Start a server and a client. Returns the limit, and a function
---that makes a call of that amount and checks that a success has arrived. The amounts: limit - 1, limit, limit + 1, limit again.

---@class spec.Column
---@field start fun(situation: spec.Situation): spec.Server Returns when the server answers.
---@field client fun(wish: spec.ClientWish): table It has `events` and `close`. It must not wait.
---@field use fun(client: table): any, holt.Error? One call that writes, and that the server confirms: a true value, or `nil, err`.
---@field stop? fun() After each row.
---@field teardown? fun() After the last row: for a server that rows share.
---@field refusals? table<string, spec.Refusal> Each refusal that the protocol has, by a name: "a write to a replica".
---@field limits? table<string, spec.Limit> Each limit that a server announces.
---@field capabilities? table<string, spec.Refusal> Each capability that a server announces: a call that needs it, where it is off.
---@field primaries? fun(): table, fun(), (fun(): boolean) Start servers. Returns a client of them all; a function that makes another
---server the primary; and one that says whether a write of `use` has reached the new primary since.
---@field slow_handler? fun(): table, fun() Start a server with a short keep-alive. Returns a client; and a function that lets a handler
---or a call of that client take longer than the keep-alive, and asserts that all has arrived once.
---@field own? table<string, fun()> By the key of a row: the column's own steps, in place of the row's.
---@field cannot? table<string, string> By the key of a row: why the row does not apply.

local clients = {}

---Close this client after the row.
---@generic T
---@param client T
---@return T
function M.keep(client)
  clients[#clients + 1] = client
  return client
end

---A client of a server, which is closed after the row. For columns too.
---@param column spec.Column
---@param server { port: integer }
---@param wish? table Fields of spec.ClientWish. The host is M.NAME, at 127.0.0.1, if the wish has `tls`; else 127.0.0.1.
function M.client(column, server, wish)
  wish = wish or {}
  wish.host, wish.port, wish.timeout = wish.host or wish.tls and M.NAME or "127.0.0.1", server.port, wish.timeout or waiting.timeout
  return M.keep(column.client(wish))
end

local function password(text)
  return { file = test.write("password of " .. #clients, text) }
end

-- A file that only its owner can read, as libpq demands of a key.
local function private(name, text)
  local path = test.write(name, text)
  assert(assert(holt.process.run({ "chmod", "600", path })).ok)
  return path
end

local function assert_works(result, err)
  assert(result and not err, tostring(err))
end

local function assert_fails(code, result, err)
  assert(not result, "a refusal was reported as a success")
  assert.equal(code, err and err.code, tostring(err))
  return err
end

-- The names of the client's events `connected` and `disconnected`, as they come.
local function record(client)
  local seen = {}
  client.events:on("connected", function() seen[#seen + 1] = "connected" end)
  client.events:on("disconnected", function(err) seen[#seen + 1] = err.code and "disconnected" end)
  return seen
end

local function check_refusal(refusal)
  local err = assert_fails(refusal.code, refusal.provoke())
  assert.matches(refusal.says or "", err.message, 1, true)
end

local function check_limit(limit)
  local most, try = limit.prepare()
  assert_works(try(most - 1))
  assert_works(try(most))
  assert_fails(limit.code, try(most + 1))
  assert_works(try(most))
end

-- The code of `use`, or "works", in a process whose system trusts only this authority.
local function use_with_system(name, authority, port, own_authority)
  local code = ([[
    package.path, package.cpath = %q, %q
    local column = require("spec.outside.conformance.%s")
    local client = column.client({ host = "127.0.0.1", port = %d, timeout = %q, tls = { name = %q, authority = %q } })
    local ok, err = column.use(client)
    client:close()
    io.write(ok and "works" or err.code)]]):format(package.path, package.cpath, name, port, waiting.timeout, M.NAME, own_authority)
  local result = assert(holt.process.run({ "lua5.4", "-e", code }, { env = { SSL_CERT_FILE = authority }, timeout = 2 * waiting.timeout }))
  assert(result.ok, result.stderr)
  return result.stdout
end

-- Each row: its key, its sentence, and its steps. `needs` is the field of a column that the row takes its cases or its steps from.
M.ROWS = {
  { "refusals", "reports the refusal of", needs = "refusals", each = check_refusal },
  { "limits", "works up to the limit, refuses above it, and goes on:", needs = "limits", each = check_limit },
  { "capabilities", "says that the server lacks", needs = "capabilities", each = check_refusal },

  { "authority", "trusts the authority that it is given, and no other", function(column)
    local files = certificates.get()
    local server = column.start({ tls = files })
    assert_works(column.use(M.client(column, server, { tls = { authority = files.authority } })))
    assert_fails("wrong_authority", column.use(M.client(column, server, { tls = { authority = files.other_authority } })))
    assert_fails("wrong_authority", column.use(M.client(column, server, { tls = true })))
  end },

  { "system", "trusts the system's authorities only if it is given none", function(column, name)
    local files = certificates.get()
    local server = column.start({ tls = files })
    assert.equal("works", use_with_system(name, files.authority, server.port, nil))
    assert.equal("wrong_authority", use_with_system(name, files.authority, server.port, files.other_authority))
  end },

  { "name", "checks the server's name: the host, or tls.name", function(column)
    local files = certificates.get()
    local server = column.start({ tls = files })
    local function use(host, name)
      return column.use(M.client(column, server, { host = host, tls = { authority = files.authority, name = name } }))
    end
    assert_works(use("127.0.0.1", M.NAME))
    assert_fails("wrong_name", use("127.0.0.1", nil))
    assert_fails("wrong_name", use(M.NAME, "other.test"))
  end },

  { "unverified", "accepts any certificate with verify = false", function(column)
    local files = certificates.get()
    local wish = { host = "127.0.0.1", tls = { authority = files.other_authority, verify = false } }
    assert_works(column.use(M.client(column, column.start({ tls = files }), wish)))
  end },

  { "keys", "shows its certificate to a server that demands one", function(column)
    local files = certificates.get()
    local server = column.start({ tls = files, wants_certificate = true })
    assert_works(column.use(M.client(column, server, { tls = { authority = files.authority, keys = files.client_keys } })))
    local result, err = column.use(M.client(column, server, { tls = { authority = files.authority }, timeout = waiting.scaled(1) }))
    assert.is_nil(result)
    assert(err.message:find("certificate") or err.message:find("tls.keys", 1, true), err.message)
  end },

  { "pem_forms", "reads files of PEM as editors save them", function(column)
    local files = certificates.get()
    local server = column.start({ tls = files, wants_certificate = true })
    for name, save in pairs(saved.readable) do
      local tls = { authority = private(name .. ".crt", save(holt.file.read(files.other_authority) .. holt.file.read(files.authority))),
        keys = private(name .. ".pem", save(holt.file.read(files.client_keys))) }
      local result, err = column.use(M.client(column, server, { tls = tls }))
      assert(result, ("%s: %s"):format(name, err))
    end
  end },

  { "pem_damage", "names a file of PEM that it cannot use", function(column)
    local files = certificates.get()
    local server = column.start({ tls = files, wants_certificate = true })
    for _, option in ipairs({ "authority", "keys" }) do
      local tls = { authority = files.authority, keys = files.client_keys }
      local hidden = saved.refused["byte-order marks"](holt.file.read(tls[option]))
      for text, words in pairs({ ["-----BEGIN CERTIFICATE-----\n?\n-----END CERTIFICATE-----\n"] = "", [hidden] = ": line 2 has" }) do
        tls[option] = private("damaged.pem", text)
        local result, err = column.use(M.client(column, server, { tls = tls, timeout = waiting.scaled(1) }))
        assert.is_nil(result)
        assert.matches(tls[option] .. words, err.message, 1, true)
      end
    end
  end },

  { "optional_tls", "uses TLS, or none, as it is told, where the server allows both", function(column)
    local files = certificates.get()
    local server = column.start({ tls = files, is_tls_optional = true })
    assert_works(column.use(M.client(column, server)))
    assert_works(column.use(M.client(column, server, { tls = { authority = files.authority } })))
    assert_fails("wrong_authority", column.use(M.client(column, server, { tls = { authority = files.other_authority } })))
  end },

  { "no_tls", "does not go on without TLS if it is told to use TLS", function(column)
    local wish = { tls = { authority = certificates.get().authority }, timeout = waiting.scaled(1) }
    local result, err = column.use(M.client(column, column.start({}), wish))
    assert.is_nil(result)
    assert.is_string(err.code)
  end },

  { "password", "reports a wrong or missing password, and does not quote it", function(column)
    local server = column.start({ password = M.PASSWORD })
    assert_works(column.use(M.client(column, server, { password = password(M.PASSWORD) })))
    local err = assert_fails("permission", column.use(M.client(column, server, { password = password("barley") })))
    assert.not_matches("barley", tostring(err))
    assert_fails("permission", column.use(M.client(column, server)))
  end },

  { "addresses", "tries each address of a name, and names the first real cause", function(column)
    local server = column.start({ password = M.PASSWORD })
    for _, addresses in ipairs({ { "127.0.0.2", "127.0.0.1" }, { "127.0.0.1", "127.0.0.2" } }) do
      names.set(M.NAME, table.unpack(addresses))
      assert_works(column.use(M.client(column, server, { host = M.NAME, password = password(M.PASSWORD) })))
      assert_fails("permission", column.use(M.client(column, server, { host = M.NAME, password = password("barley") })))
    end
  end },

  { "events", "raises `connected` and `disconnected`, once for each change", function(column)
    local server = column.start({})
    local client = M.client(column, server, { timeout = waiting.scaled(1) })
    local seen = record(client)
    test.wait_until("it works", function() return column.use(client) and seen[1] end)
    server:kill()
    test.wait_until("it is disconnected", function() return seen[2] or column.use(client) and false end)
    server:restart()
    test.wait_until("it works again", function() return column.use(client) and seen[3] end)
    assert.same({ "connected", "disconnected", "connected" }, seen)
  end },

  { "primary", "follows a change of primary", needs = "primaries", function(column)
    local client, switch, has_arrived = column.primaries()
    assert_works(column.use(M.keep(client)))
    switch()
    test.wait_until("a write succeeds", function() return column.use(client) end)
    assert.is_true(has_arrived())
  end },

  { "slow_handler", "keeps its connection while a handler is slower than the keep-alive", needs = "slow_handler", function(column)
    local client, be_slow = column.slow_handler()
    local seen = record(M.keep(client))
    be_slow()
    assert_works(column.use(client))
    assert.not_matches("disconnected", table.concat(seen, " "))
  end },
}

---The keys of the rows that a column neither serves nor excuses, and its keys that are no row.
---@param column spec.Column
---@return string[]
function M.gaps(column)
  local gaps, is_row, own, cannot = {}, {}, column.own or {}, column.cannot or {}
  for _, row in ipairs(M.ROWS) do
    local key, given = row[1], column[row.needs or "start"]
    is_row[key] = true
    if not (own[key] or cannot[key] or given and (not row.each or next(given))) then
      gaps[#gaps + 1] = key
    end
  end
  for _, keys in ipairs({ own, cannot }) do
    for key in pairs(keys) do
      gaps[#gaps + 1] = not is_row[key] and key or nil
    end
  end
  return gaps
end

---Define the specs of a column.
---@param name string
function M.run(name)
  local busted, column = require("busted"), require("spec.outside.conformance." .. name)
  busted.describe(("the connector %s"):format(name), function()
    busted.before_each(function() names.set(M.NAME, "127.0.0.1") end)
    busted.after_each(function()
      while clients[1] do
        table.remove(clients):close()
      end
      names.forget()
      if column.stop then
        column.stop()
      end
      test.stop_all()
    end)
    busted.teardown(certificates.remove)
    busted.teardown(column.teardown or function() end)

    for _, row in ipairs(M.ROWS) do
      local key, sentence = row[1], row[2]
      local steps, applies = (column.own or {})[key] or row[3], not (column.cannot or {})[key]
      if applies and steps then
        busted.it(sentence, function() steps(column, name) end)
      elseif applies then
        for _, case in ipairs(require("holt.util.lists").keys(column[row.needs])) do
          busted.it(sentence .. " " .. case, function() row.each(column[row.needs][case]) end)
        end
      end
    end
  end)
end

return M
