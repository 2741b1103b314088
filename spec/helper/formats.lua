--- Stored data of each release: spec/formats/KIND/RELEASE.tar.xz, which spec/formats/KIND/write.lua has written.
local busted = require("busted")
local holt = require("holt")
local test = require("holt.test")
local timers = require("spec.helper.timers")

local M = {}

local function rank(release)
  local major, minor = release:match("^(%d+)%.(%d+)$")
  return tonumber(major) * 1000 + tonumber(minor)
end

local function releases_of(kind)
  local listing <close> = assert(io.popen("ls spec/formats/" .. kind))
  local releases = {}
  for name in listing:lines() do
    releases[#releases + 1] = name:match("^(.*)%.tar%.xz$")
  end
  assert(#releases > 0, "there is no stored data of the kind " .. kind)
  return releases
end

local Stored = {}
Stored.__index = Stored

---Whether this release, such as "0.4", or a later one has written the data.
function Stored:since(release)
  return rank(self.release) >= rank(release)
end

---The path of a file or directory of the archive. Each spec has its own copy.
function Stored:path(name)
  local folder = test.folder() .. "/stored"
  assert(os.execute(("test -d %s || { mkdir %s && tar -xJf %s --no-same-owner -C %s; }"):format(folder, folder, self.archive, folder)))
  return folder .. "/" .. name
end

function Stored:read(name)
  return assert(holt.file.read(self:path(name)))
end

---Open the only member of the cluster "shop" in this process, on the stored directory of its name unless the options have `data`.
function Stored:member(name, options)
  options = options or {}
  options.name = name
  options.data = options.data or self:path(name)
  options.request_timeout = 30
  options.cluster = options.cluster or {}
  options.cluster.name = "shop"
  options.cluster.members = 1
  options.cluster.election_timeout = timers.quick(0.3)
  options.cluster.heartbeat = timers.quick(0.03)
  local node = holt.node(options)
  assert(node:ready(30))
  return node
end

---Call `define(stored)` in a describe block for each release that has written this kind. In `title`, %s stands for the release.
function M.each(kind, title, define)
  for _, release in ipairs(releases_of(kind)) do
    local stored = setmetatable({ release = release, archive = ("spec/formats/%s/%s.tar.xz"):format(kind, release) }, Stored)
    busted.describe(title:format(release), function()
      define(stored)
    end)
  end
end

return M
