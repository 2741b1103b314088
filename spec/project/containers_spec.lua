-- docs/run/containers.md without a container engine. A container is a process with a folder, a control socket and a loopback address
-- of its own. As under an engine, the addresses change at each `up`.
local holt = require("holt")
local lists = require("holt.util.lists")
local pages = require("spec.helper.pages")
local test = require("holt.test")

local FILE = assert(holt.file.read("examples/fleet/compose.yaml"))
local SERVICES = FILE:match("\nservices:(.-\n)\n")
local FLEET = assert(holt.file.stat("examples/fleet")).path

-- The value of a field of a service, or nil.
local function field(service, name)
  local body = SERVICES:match("\n  " .. service .. ":(\n.*)"):gsub("\n  %S.*", "")
  return body:match("\n    " .. name .. ": ([^\n]+)")
end

local Engine = {}
Engine.__index = Engine

-- Text of the file, with the paths and addresses of this machine.
function Engine:adapt(text)
  local function address(number)
    return ("127.0.0.%d:%d"):format((number + self.starts) % 3 + 1, self.port)
  end
  local own = text:match("%-%-name m(%d)")
  return (text:gsub("0%.0%.0%.0:7001", own and address(own) or ""):gsub("m(%d):7001", address):gsub("/fleet/", FLEET .. "/"))
end

-- Start a command in a container.
function Engine:start(container, command)
  local secret = assert(holt.file.read(test.folder() .. "/.env")):match("HOLT_SECRET=(%x+)")
  local words = { "sh", "-c", 'exec "$0" ' .. self:adapt(command), test.executable, directory = container.folder }
  words.env = { HOLT_SOCKETS = container.sockets }
  for name, value in FILE:gmatch("\n    (HOLT_%u+): ([^\n]+)") do
    words.env[name] = self:adapt((value:gsub("^%${HOLT_SECRET:.*}$", secret)))
  end
  return test.program(words)
end

-- Only the folder of a volume is the same in the next container.
function Engine:create(service)
  self.count = self.count + 1
  local volume = field(service, "volumes"):match('"(%w+):/var/lib/holt"')
  local container = { folder = test.folder() .. "/" .. (volume or self.count), sockets = test.folder() .. "/s" .. self.count }
  assert(holt.file.mkdir(container.folder))
  return container
end

local function succeed(program)
  assert.equal(0, (program:wait()), program:output())
  return program:output()
end

function Engine:up()
  self.starts = self.starts + 1
  for service in SERVICES:gmatch("\n  (%w+):") do
    for _ = 1, tonumber((field(service, "deploy") or "1"):match("%d+")) do
      local container = self:create(service)
      container.program = self:start(container, field(service, "command"))
      self.containers[#self.containers + 1], self.containers[service] = container, container
    end
  end
  for _, container in ipairs(self.containers) do
    test.wait_until("the container is healthy", function()
      assert(container.program:is_running(), container.program:output())
      return self:start(container, FILE:match("\n    test: holt ([^\n]+)")):wait() == 0
    end)
  end
end

function Engine:down()
  for i = #self.containers, 1, -1 do
    local program = self.containers[i].program
    assert.equal(0, (program:stop()), program:output())
  end
  self.containers = {}
end

function Engine:run(words)
  local service, command = words:match("^%-%-rm (%w+) (.+)")
  return succeed(self:start(self:create(service), command))
end

function Engine:exec(words)
  local service, command = words:match("^(%w+) holt (.+)")
  return succeed(self:start(self.containers[service], command))
end

describe("docs/run/containers.md", function()
  local blocks = lists.filter(pages.blocks("docs/run/containers.md"), function(block)
    return block.language == "yaml" or block.text:find("docker compose", 1, true) ~= nil
  end)

  it("shows the Compose file as it is", function()
    assert.equal(FILE:match("^#[^\n]*\n(.*)"), blocks[1].text)
  end)

  it("has commands that start a cluster, whose jobs outlast its containers and their addresses #slow", function()
    local engine = setmetatable({ port = test.free_port(), starts = 0, count = 0, containers = {} }, Engine)
    for i = 2, #blocks do
      for line in blocks[i].text:gmatch("[^\n]+") do
        local verb, words = line:match("^docker compose (%l+) ?(.*)")
        if verb then
          engine[verb](engine, words)
        else
          succeed(test.program { "sh", "-c", line, directory = test.folder() })
        end
      end
    end
    assert.same({ 2, 7 }, { engine.starts, #engine.containers })
    test.wait_until("the twenty photos are resized", function()
      return engine:exec([[worker holt eval 'node:map("thumbnails"):size()']]) == "20"
    end)
    assert.equal("3", engine:exec("m3 holt eval '#node:members()'"))
  end)
end)
