--- The processes that all seeds share: two members, a client that may do everything, and clients with rules. Each serves the API.
local control = require("holt.control")
local holt = require("holt")
local test = require("holt.test")

local M = {}

local PATIENCE = 90 -- seconds; above the nodes' request_timeout

---The first three may do everything. Verbs reach the cluster with --connect and the keys of the node that `is_remote`.
local NODES = {
  { name = "m1", role = "member", rules = {} },
  { name = "m2", role = "member", dials = 1, rules = {} },
  { name = "free", role = "client", dials = 2, rules = {} },
  { name = "narrow", role = "client", dials = 1, is_remote = true,
    rules = { "allow use model", "allow write mail.>", "allow write *.mail.*", "allow read pay.>", "allow write lock:conf.>" } },
  { name = "barred", role = "client", dials = 2, rules = { "deny read pay.pay.>", "deny write *.conf.*", "deny read lock:mail.>" } },
}

local function keys(...)
  local program = test.holt({ "keys", ... })
  assert(program:wait() == 0, program:output())
  return (program:output("stdout"):gsub("\n$", ""))
end

---@param tokens { name: string, secret: string, rules: string[] }[]
function M.start(tokens)
  local lines, nodes, folder = {}, {}, "--dir=" .. test.folder() .. "/keys"
  for i, token in ipairs(tokens) do
    lines[i] = ("%s %s %s\n"):format(token.name, token.secret, table.concat(token.rules, "; "))
  end
  local path = test.write("tokens", table.concat(lines))
  keys("init", folder)
  for i, plan in ipairs(NODES) do
    local node, flags = setmetatable({}, { __index = plan }), {}
    for j, rule in ipairs(plan.rules) do
      flags[j] = "--" .. rule:gsub(" ", "=", 1)
    end
    node.keys = keys("issue", folder, plan.name, table.unpack(flags))
    node.process = test.start({ name = plan.name, file = "spec/model/agent.lua", args = { plan.role, path },
      flags = { "--keys", node.keys }, listen = plan.role == "member" and ":0", connect = { plan.dials and nodes[plan.dials].process },
      env = { LUA_PATH = "./?.lua;;" } })
    nodes[i] = node
  end
  for _, node in ipairs(nodes) do
    node.address = node.process:wait_for("url", PATIENCE):match("//([^/]*)")
  end
  return { nodes = nodes }
end

---The connections of one caller, which asks one thing at a time.
local Session = {}
Session.__index = Session

function M.session(cluster)
  return setmetatable({ cluster = cluster, sockets = {}, webs = {} }, Session)
end

function Session:__close()
  for _, connections in ipairs({ self.sockets, self.webs }) do
    for _, connection in pairs(connections) do
      connection:close()
    end
  end
end

function Session:control(node, request)
  self.sockets[node] = self.sockets[node] or assert(control.connect(node.process.control, PATIENCE))
  return self.sockets[node]:request(request, PATIENCE)
end

---The data of the first `count` events behind `ready`.
local function read_events(connection, is_chunked, count)
  local events, text, is_ready = {}, "", false
  while not is_ready or #events < count do
    local event, rest = text:match("^(.-)\n\n(.*)$")
    if event then
      local name, data = event:match("event: ?(%a+)"), ("\n" .. event):match("\ndata: ?([^\n]*)")
      text, is_ready = rest, is_ready or name == "ready"
      events[#events + 1] = data and (name == nil or name == "error") and holt.json.decode(data) or nil
    else
      local size = is_chunked and tonumber(connection:read_line(PATIENCE) or "0", 16)
      local piece = size and size > 0 and connection:read_exactly(size + 2, PATIENCE):sub(1, -3)
        or not size and connection:read(nil, PATIENCE)
      if not piece then
        break
      end
      text = text .. piece
    end
  end
  return events
end

---One request, byte for byte as given: a library would tidy the dots of a path. With `count` the answer may be a stream.
---@return { [1]: integer, [2]: any } answer The status, and the body or the events.
function Session:http(node, method, target, headers, body, count)
  local connection = self.webs[node] or assert(holt.net.connect(node.address))
  self.webs[node] = connection
  local request = "%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n%s\r\n%s"
  assert(connection:write(request:format(method, target, #body, headers, body)))
  local head = assert(connection:read_until("\r\n\r\n", PATIENCE)):lower()
  local status, length = tonumber(head:match("^%S+ (%d+)")), tonumber(head:match("\ncontent%-length: (%d+)"))
  local text = length and assert(connection:read_exactly(length, PATIENCE))
  local answer = { status, text and (holt.json.decode(text) or text) or read_events(connection, head:find("chunked"), count) }
  if not length or head:find("\nconnection: close") then
    connection:close()
    self.webs[node] = nil
  end
  return answer
end

return M
