--- The verbs themselves, at a node's control socket or with --connect and its certificate. An answer has the exit code, what the
-- verb printed, and the code of its error.
local json = require("holt.json")
local test = require("holt.test")
local values = require("spec.model.values")

local M = { name = "verb", speaks = "json", forms = {} }

function M.send(session, call, request)
  local node, words = call.node, { request[1], "--timeout", "60" }
  local place = node.is_remote and { "--connect", session.cluster.nodes[1].process:address(), "--keys", node.keys }
    or { "--control", node.process.control }
  table.move(place, 1, #place, #words + 1, words)
  table.move(request, 2, #request, #words + 1, words)
  local program = test.holt(words)
  local code, printed, said = program:wait(90), program:output("stdout"), program:output("stderr")
  return { code = code, value = (json.decode(printed)), error = said:match("%[([%l_]+)%]"), said = said }
end

function M.tell(request)
  return "holt " .. table.concat(request, " ")
end

function M.failure(code)
  return values.with({ code = 1, error = code })
end

local function printed(field)
  return function(o) return values.with({ code = o[field] ~= nil and 0 or 1, value = values.shown(o[field]) }, "value error") end
end

local function quiet()
  return values.with({ code = 0 }, "value error")
end

M.forms.set = { { answer = quiet,
  ask = function(s) return { "set", "--json-key", "--", s.name, json.encode(s.key), json.encode(s.value) } end } }
M.forms.get = { { answer = printed("value"), needs_object = true,
  ask = function(s) return { "get", "--json", "--json-key", "--", s.name, json.encode(s.key) } end } }
M.forms.push = { { answer = quiet, ask = function(s) return { "push", "--", s.name, json.encode(s.jobs[1].body) } end } }
M.forms.pop = { { answer = printed("body"), needs_object = true, ask = function(s) return { "pop", "--json", s.name } end } }

return M
