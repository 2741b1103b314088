--- A stand-in for a server of core NATS: subjects, queue groups and replies. It keeps no message.
-- @module holt.test.sim.outside.nats
local broker = require("holt.test.sim.outside.broker")
local defaults = require("holt.util.defaults")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local mapping = require("holt.connector.mapping")
local options = require("holt.util.options")

local M = { methods = {}, verbs = {} }

-- Returns whether a subscription has matched.
local function route(service, message, sender)
  local groups, names, is_heard = {}, {}, service.replies[message.topic] == true
  if is_heard then
    service.replies[message.topic] = message
  end
  local function deliver(line, number)
    is_heard = true
    line:send(number, message.topic, message.reply, message.payload, message.headers)
  end
  for _, line in ipairs(service.lines) do
    for _, one in ipairs((line ~= sender or line.has_echo) and line.subscriptions or {}) do
      local is_match = mapping.covers(one.subject, message.topic, mapping.SUBJECTS)
      if is_match and not one.queue then
        deliver(line, one.number)
      elseif is_match then
        names[#names + 1], groups[one.queue] = not groups[one.queue] and one.queue or nil, groups[one.queue] or {}
        table.insert(groups[one.queue], { line, one.number })
      end
    end
  end
  for _, name in ipairs(names) do
    deliver(table.unpack(groups[name][service.random(#groups[name])]))
  end
  return is_heard
end

local verbs = M.verbs

function verbs.login(line, inbox, has_echo)
  line.subscriptions, line.has_echo = { { number = 0, subject = inbox } }, has_echo
  line:send("up", 1024 * 1024)
end

function verbs.subscribe(line, number, subject, queue)
  table.insert(line.subscriptions, { number = number, subject = subject, queue = queue ~= "" and queue or nil })
end

function verbs.unsubscribe(line, number)
  lists.remove(line.subscriptions, (lists.find_by(line.subscriptions, "number", number)))
end

verbs.drain = verbs.unsubscribe

function verbs.ping(line)
  line:send("pong")
end

function verbs.publish(line, message)
  local is_answered, is_heard, answer = line:serve(message.topic, function()
    return route(line.service, message, line), broker.show(line, message)
  end)
  if is_answered and message.reply and answer then
    route(line.service, { topic = message.reply, payload = broker.payload_of(message.reply, answer) })
  elseif is_answered and message.reply and not is_heard then
    line:send(0, message.reply, nil, "", { Status = "503" })
  end
end

---@param service holt.test.sim.Service
function M.start(service)
  service.face.messages, service.replies, service.asked = {}, {}, 0
end

function M.methods.publish(service, subject, payload, given)
  given = broker.publish_options(given)
  return route(service, { topic = subject, payload = broker.payload_of(subject, payload), headers = given.headers })
end

local REQUEST_RULES = { timeout = { "any" }, headers = { "any" } }

function M.methods.request(service, subject, payload, given)
  given = options.check_trailing("stand_in:request", given, REQUEST_RULES)
  service.asked = service.asked + 1
  local run, reply, timeout = service.run, "_INBOX.spec." .. service.asked, given.timeout or defaults.nats.timeout
  local message = { topic = subject, payload = broker.payload_of(subject, payload), reply = reply, headers = given.headers }
  if not route(service, message) then
    return errors.fail("no_responder", ("no subscriber serves '%s'"):format(subject))
  end
  service.replies[reply] = true
  run:wait(run.machines.now + math.floor(timeout * 1e6), function() return service.replies[reply] ~= true end)
  local answer = service.replies[reply]
  service.replies[reply] = nil
  if answer == true then
    return errors.fail("timeout", ("no reply to '%s' within %g s"):format(subject, timeout))
  end
  return answer
end

return M
