--- What the scripts KIND/write.lua share. `pack` runs them in an empty folder, with the programs of all releases.
-- Nodes link by sockets with relative paths, so the stored data has no port and no path of the machine.
local holt = require "holt"

local M = { program = os.getenv("PROGRAM") }

local function rank(release)
  local major, minor = release:match("^(%d+)%.(%d+)$")
  return tonumber(major) * 1000 + tonumber(minor)
end

---Whether the program is this release, such as "0.4", or a later one.
function M.since(release)
  return rank(os.getenv("RELEASE")) >= rank(release)
end

---Open a node whose data directory is out/NAME, unless the options name another.
function M.open(name, options)
  options.name = name
  options.data = options.data or "out/" .. name
  options.transport = "unix"
  options.request_timeout = 60
  local node = holt.node(options)
  return node
end

---Open the only member of the cluster "shop", and wait until it is ready.
function M.member(name, options)
  options = options or {}
  options.cluster = options.cluster or {}
  options.cluster.name = "shop"
  options.cluster.members = 1
  local node = M.open(name, options)
  assert(node:ready(60))
  return node
end

---Open a client of the member that listens at office.sock.
function M.client(name, data)
  return M.open(name, { data = data, connect = "office.sock", cluster = { name = "shop", client = true } })
end

function M.await(what, condition)
  local deadline = os.time() + 60
  while not condition() do
    assert(os.time() < deadline, "waited in vain until " .. what)
    holt.sleep(0.05)
  end
end

---Run a program, and return its output.
function M.run(...)
  local result = assert(holt.process.run({ ... }))
  assert(result.code == 0, result.stderr)
  return result.stdout
end

function M.save(path, text)
  local file <close> = assert(io.open(path, "wb"))
  assert(file:write(text))
end

return M
