--- What does not fit into 32 bits, on another processor. scripts/packaging/cross runs this file.
local keys = require("spec.helper.keys")
local nodes = require("holt.test")
local target = require("spec.cross.target")

local NATIVE = nodes.executable
local GIB, DAY = 1 << 30, 86400
local NEW_YEAR_2040 = 2208988800

local function start(given)
  nodes.executable = target.program
  given.script = given.script or "holt = require 'holt'; node = holt.node {}"
  return nodes.start(given)
end

describe("an ARM node", function()
  after_each(function()
    nodes.executable = NATIVE
  end)

  it("measures, extends and reads a file beyond 4 GiB", function()
    local path = nodes.folder() .. "/sparse"
    local file <close> = assert(io.open(path, "w"))
    assert(file:seek("set", 5 * GIB))
    assert(file:write("far"):flush())
    local seen = start({ name = "files" }):eval(([[
      local path, offset = %q, %d
      assert(holt.file.append(path, " out"))
      local file <close> = assert(holt.file.open(path))
      file:seek(offset)
      return { holt.file.stat(path).size == offset + 7, file:read(1 << 32), select(2, holt.file.read(path)).code }]]):format(path, 5 * GIB))
    assert.same({ true, "far out", "too_large" }, seen)
  end)

  it("takes a large limit as large", function()
    local node = start({ name = "limits" })
    assert.equal("text", node:eval([[
      local child <close> = assert(holt.process.spawn { "printf", "text" })
      return child.stdout:read(1 << 32)]]))
    assert.equal("100000", node:eval([[
      local web <close> = assert(node:http { listen = "127.0.0.1:0", max_body_bytes = 1 << 30 })
      web:post("/", function(request) return tostring(#request.body) end)
      local options = { method = "POST", body = ("x"):rep(100000), timeout = (1 << 31) / 1000 + 60 }
      return assert(holt.http.request("http://" .. web.address, options)).body]], 60))
  end)

  it("has a quota that fits into its address space", function()
    local node = start({ name = "quota", script = "node = require('holt').node { cluster = { members = 1 } }" })
    assert.is_true(node:eval([[assert(node:ready(30))
      return node:status().cluster.max_state_bytes < 2.0 ^ (8 * string.packsize("T")) / 8]], 60))
  end)

  it("formats, parses and adds dates after 2038", function()
    local seen = start({ name = "dates" }):eval(([[
      local time, new_year = holt.time, %d
      return {
        time.format(new_year),
        time.format(time.add(new_year, { months = 6 }), { zone = "Europe/Berlin", pattern = "%%F %%R" }),
        time.parse("2040-01-01T00:00:00Z"),
        time.add(new_year, { years = 1 }),
      }]]):format(NEW_YEAR_2040))
    assert.same({ "2040-01-01T00:00:00.000Z", "2040-07-01 02:00", NEW_YEAR_2040, NEW_YEAR_2040 + 366 * DAY }, seen)
  end)

  it("runs in 2040: checks certificates, keeps a schedule, and dates its journal", function()
    local authority = keys.authority(20000)
    local script = [[
      holt = require "holt"
      node = holt.node { cluster = { members = 1 } }
      assert(node:ready(30))]]
    local function start_in_2040(name, days, given)
      given = given or { script = script }
      return start({
        name = name,
        script = given.script,
        connect = given.connect,
        flags = { "--keys=" .. authority:issue(name, days), "--data=" .. nodes.folder() .. "/" .. name },
        env = {
          QEMU_SET_ENV = "LD_PRELOAD=" .. target.late_clock,
          LATE_CLOCK_SECONDS = tostring(NEW_YEAR_2040 - os.time()),
        },
      })
    end
    local expired = start_in_2040("expired", (NEW_YEAR_2040 - os.time()) // DAY - 10)
    assert.matches("2039%-12", expired:eval("return node:status().certificate.problem"))

    local node = start_in_2040("valid", 10000)
    assert.is_nil(node:eval("return node:status().certificate.problem"))
    assert.equal(NEW_YEAR_2040 + 3 * 3600, node:eval([[return assert(node:every("0 3 * * *", { id = "nightly" }, print)):next()]], 60))
    node:eval([[assert(node:every(nil, { id = "often", interval = 1 }, function(due) ran = due end))]], 60)
    node:wait_for("ran")
    assert.equal(NEW_YEAR_2040 // DAY, node:eval("return ran") // DAY)
    assert.equal("2040-01-01", node:eval([[
      local log = assert(node:journal("days", { codec = "json" }))
      assert(log:emit("Day", {}))
      return holt.time.format(log:read({ filter = "Day" })().time, { pattern = "%F" })]], 60))

    local visitor = start_in_2040("visitor", 10000, { connect = { node }, script = "node = require('holt').node {}" })
    visitor:wait_links(1)
  end)
end)
