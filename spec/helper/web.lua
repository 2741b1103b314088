--- For specs of HTTP: nodes with servers in this process, and clients of all kinds.
local core = require("holt.core")
local holt = require("holt")
local waiting = require("holt.test.waiting")

local M = {}

local open = {}

---Close this after the spec.
---@generic T
---@param object T
---@return T
function M.keep(object)
  open[#open + 1] = object
  return object
end

---For `after_each`: close what was kept.
function M.close_all()
  while open[1] do
    table.remove(open):close()
  end
end

---@param options? holt.WebOptions
---@param node_options? holt.NodeOptions
---@return holt.Web web, holt.Node node, holt.Error[] raised What its handlers raise.
function M.serve(options, node_options)
  local node, raised = M.keep(holt.node(node_options or {})), {}
  node.events:on("error", function(err)
    raised[#raised + 1] = err
  end)
  options = options or {}
  options.listen = options.listen or ":0"
  return node:http(options), node, raised
end

---holt.http.request, past any proxy of the environment.
---@param url string
---@param options? holt.HttpRequestOptions
---@return holt.HttpResponse|nil, holt.Error?
function M.request(url, options)
  options = options or {}
  options.proxy = options.proxy or ""
  return holt.http.request(url, options)
end

---What a program prints; it must succeed.
---@param command string[]
---@param input? string
---@return string
function M.output(command, input)
  local exit = assert(holt.process.run(command, { input = input, timeout = waiting.scaled(60), env = { LD_PRELOAD = false } }))
  assert(exit.ok, exit.stdout .. exit.stderr)
  return exit.stdout
end

---@param ... string
---@return string
function M.curl(...)
  return M.output({ "curl", "-sS", "--noproxy", "*", ... })
end

---A connection that has sent these bytes.
---@param web { address: string }
---@param bytes string
---@return holt.Stream
function M.connect(web, bytes)
  local stream = M.keep(assert(core.connect(web.address, waiting.timeout)))
  assert(stream:write(bytes))
  return stream
end

---Run a scenario on the virtual clock, for what depends on short times. The script has `holt`, `node`, and `connect(web, bytes)`.
---@param script string
---@param f fun(s: holt.Scenario)
function M.simulate(script, f)
  local test = require("holt.test")
  test.sim("HTTP", { nodes = 1, seeds = 1, script = test.write("simulated.lua", [[
    holt = require "holt"
    node = holt.node {}
    function connect(web, bytes)
      local connection = assert(holt.net.connect(web.address))
      assert(connection:write(bytes))
      return connection
    end ]] .. script) }, f)
end

---Read until the text so far matches, or to the end.
---@param stream holt.Stream
---@param pattern? string
---@return string
function M.read(stream, pattern)
  local text = ""
  repeat
    local piece, err = stream:read(nil, waiting.timeout)
    assert(piece or err.code ~= "timeout", "nothing more came after: " .. text:sub(-200))
    text = text .. (piece or "")
  until not piece or pattern and text:find(pattern)
  return text
end

return M
