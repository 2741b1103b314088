local core = require("holt.core")
local dialers = require("holt.connector.dialer")
local errors = require("holt.errors")
local names = require("spec.helper.names")
local test = require("holt.test")

describe("the dialer", function()
  local now, log = core.now, core.log
  local clock, stats, logged
  before_each(function()
    clock, stats, logged = 0, { connections = 0, connects = 0, failures = 0 }, {}
    core.log = function(_, text) logged[#logged + 1] = text end
  end)
  after_each(function()
    core.now, core.log = now, log
    names.forget()
  end)

  -- One round over targets that are lists of addresses. The address "up" works; another fails with the code that it begins with.
  local function round(dialer, ...)
    local targets, tried = {}, {}
    for i, addresses in ipairs({ ... }) do
      targets[i] = { addresses = addresses }
    end
    local _, err = dialer:connect(targets, 1, function(address)
      tried[#tried + 1] = address
      if address == "up" then
        return true
      end
      return errors.fail(address:match("%S+"), address)
    end)
    return tried, err and err.message
  end

  local function record(dialer)
    local events, seen = dialer:events("events"), {}
    for _, name in ipairs({ "connected", "disconnected", "error" }) do
      events:on(name, function(err) seen[#seen + 1] = err and name .. " " .. err.code or name end)
    end
    return function(count)
      test.wait_until(function() return events and #seen >= count end)
      return seen
    end
  end

  local BROKEN = errors.new("connection_reset", "broken")

  it("tries the addresses of a name until one works, and counts", function()
    names.set("localhost", "a", "b", "c")
    local dialer = dialers.new(stats)
    assert.equal("b, 2 left", dialer:connect({ { host = "localhost" } }, 1, function(address, _, left)
      return address == "b" and ("b, %d left"):format(left) or nil, BROKEN
    end))
    assert.same({ connections = 1, connects = 1, failures = 1 }, stats)
    dialer:closed()
    assert.same({ connections = 0, connects = 1, failures = 1 }, stats)
  end)

  it("names the first of the errors that say most", function()
    for cause, addresses in pairs({
      ["connection_refused 1"] = { "connection_refused 1", "unreachable 2" },
      ["timeout 2"] = { "connection_refused 1", "timeout 2", "connection_refused 3" },
      ["connection_reset 2"] = { "timeout 1", "connection_reset 2", "protocol 3" },
      ["permission 2"] = { "connection_reset 1", "permission 2" },
    }) do
      assert.equal(cause, select(2, round(dialers.new(stats), addresses)))
    end
  end)

  it("goes on to the next target after a refusal", function()
    assert.same({ "permission", "up" }, (round(dialers.new(stats), { "permission", "timeout" }, { "up" })))
  end)

  it("tries a silent address and a shunned one last", function()
    local dialer, addresses = dialers.new(stats), { "timeout", "again", "connection_refused" }
    round(dialer, addresses)
    dialer:shun("again")
    assert.same({ "connection_refused", "timeout", "again" }, (round(dialer, addresses)))
  end)

  it("counts an abandoned round as no failure", function()
    local dialer = dialers.new(stats)
    assert.is_nil(dialer:connect({ { addresses = { "a" } } }, 1, function() end))
    assert.same({ 0, 0, {} }, { stats.failures, dialer:pause(), logged })
  end)

  it("raises an event for each change, and an error for each new cause", function()
    local dialer = dialers.new(stats)
    local await = record(dialer)
    for _, address in ipairs({ "timeout", "timeout", "permission", "up" }) do
      round(dialer, { address })
    end
    dialer:closed()
    round(dialer, { "up" })
    dialer:closed(BROKEN)
    assert.same({ "error timeout", "error permission", "connected", "disconnected connection_reset" }, await(4))
    assert.same({}, logged)
  end)

  it("logs an error that has no listener", function()
    round(dialers.new(stats), { "timeout of a" })
    assert.same({ "timeout of a" }, logged)
  end)

  it("keeps a pool up until its last connection breaks", function()
    local dialer = dialers.new(stats, true)
    local await = record(dialer)
    round(dialer, { "up" })
    round(dialer, { "up" })
    dialer:closed(BROKEN)
    dialer:closed(errors.new("timeout", "silent"))
    assert.same({ "connected", "disconnected timeout" }, await(2))
  end)

  describe("pauses", function()
    local dialer
    before_each(function()
      dialer, core.now = dialers.new(stats, true), function() return clock end
    end)

    local function throw_out(times)
      for _ = 1, times do
        clock = clock + dialer:pause()
        round(dialer, { "up" })
        dialer:closed(BROKEN)
      end
    end

    it("longer and longer if the server ends each connection right after the login", function()
      throw_out(10)
      assert.is_true(dialer:pause() >= 1)
    end)

    it("briefly again once logins have worked for a while, however young the last connection is", function()
      throw_out(10)
      round(dialer, { "up" })
      clock = clock + 60
      throw_out(1)
      assert.is_true(dialer:pause() < 0.1)
    end)

    it("briefly after many failures at once", function()
      for _ = 1, 20 do
        round(dialer, { "connection_refused" })
      end
      assert.is_true(dialer:pause() < 0.1)
    end)
  end)

  it("takes over a connection at a reload, and then tells of its loss", function()
    local former, heir = dialers.new(stats, true), dialers.new(stats, true)
    local seen = record(heir)
    round(former, { "up" })
    heir:adopt(former):closed(errors.new("connection_reset", "lost"))
    assert.same({ "connected", "disconnected connection_reset" }, seen(2))
    assert.same({ connections = 0, connects = 1, failures = 1 }, stats)
  end)
end)
