-- Deploys that change the signals of a wait.
local flows = require("spec.helper.flows")

-- luacheck: globals flow

-- Only a run with the input "premium" listens for the second list.
local function code(premium, more)
  return ([[
    replays = 0
    flow = node:workflow("flow", function(w, input)
      replays = replays + 1
      return w:wait("month", input == "premium" and { %s } or { "plan" }, { timeout = 3600 }) or "over"
    end) %s]]):format(premium, more or "")
end

local OLD, NEW = code("'plan'"), code("'plan', 'quit'")
local AT_CLIENTS = "if node.name:find('^n') then return end "

local function start(s, at, id, input)
  s:eval(at, function() assert(flow:start(id, input)) end)
  return flows.await(s, at, id, "waiting")
end

local function signal(s, at, id, name)
  s:eval(at, function() assert(flow:signal(id, name)) end)
end

local function deploy(s, how, names, source)
  for _, name in ipairs(names) do
    if how == "reload" then
      s:reload(name, { script = flows.script("next.lua", source) })
    else
      s:restart(name, { args = { source } })
    end
    s:ready()
  end
  s:run(3)
end

describe("a deploy that changes the signals of a wait", function()
  for _, how in ipairs({ "reload", "restart" }) do
    for place, prefix in pairs({ member = "", client = AT_CLIENTS }) do
      it(("reaches the waiting runs by a %s at a %s, and so does its rollback #slow"):format(how, place), function()
        flows["at_" .. place]("if arg[1] then return load(arg[1])() end " .. OLD, function(s, at)
          local names = place == "client" and { at } or s.nodes
          start(s, at, "basic")
          start(s, at, "early", "premium")
          start(s, at, "late", "premium")
          local due = start(s, at, "silent", "premium").steps[1].due
          start(s, at, "back", "premium")
          signal(s, at, "early", "quit")
          signal(s, at, "basic", "quit")
          deploy(s, how, names, prefix .. code("'quit'"))
          assert.equal("quit", s:eval(at, "flow:get('early').result"))
          signal(s, at, "late", "quit")
          signal(s, at, "back", "plan")
          s:run(1)
          assert.equal("quit", s:eval(at, "flow:get('late').result"))
          local wait = s:eval(at, "flow:get('silent').steps[1]")
          assert.same({ { "quit" }, due }, { wait.signals, wait.due })
          assert.same({ "waiting", "waiting" }, s:eval(at, "{ flow:get('basic').state, flow:get('back').state }"))
          deploy(s, how, names, prefix .. OLD)
          assert.equal("plan", s:eval(at, "flow:get('back').result"))
          s:run(3600)
          local over = s:eval(at, "flow:get('silent')")
          assert.equal("over", over.result)
          assert.near(due, over.ended, 1)
        end)
      end)
    end
  end

  it("reaches a run that a worker with the old code makes wait afterwards", function()
    local waits_for_hire = "function hire() " .. NEW .. " end"
    flows.at_client("if node.name == 'c1' then " .. OLD .. " else " .. waits_for_hire .. " end", function(s)
      s:eval("c2", "hire() flow.workers[1]:pause(2)")
      s:run(0.5)
      start(s, "c1", "r", "premium")
      signal(s, "c1", "r", "quit")
      assert.same({ "plan" }, s:eval("c1", "flow:get('r').steps[1].signals"))
      s:eval("c1", "flow:close()")
      assert.equal("quit", flows.await(s, "c2", "r", "done").result)
    end, { clients = 2 })
  end)

  for _, place in ipairs({ "member", "client" }) do
    it("replays a stuck run with its tenant, at a " .. place, function()
      local BY_TENANT = [[
        flow = node:workflow("flow", function(w)
          return w:wait("month", "%s of " .. tostring(w.tenant))
        end)]]
      flows["at_" .. place]("if arg[1] then return load(arg[1])() end " .. BY_TENANT:format("plan"), function(s, at)
        s:eval(at, "assert(flow:start('stuck', nil, { tenant = 'acme' }))")
        flows.await(s, at, "stuck", "waiting")
        s:eval(at, "assert(node:queue('workflow.flow.jobs'):clear())")
        flows.await(s, at, "stuck", "stuck")
        start(s, at, "other") -- Without a waiting run there is no pass.
        deploy(s, "restart", { at }, BY_TENANT:format("quit"))
        assert.same({ "quit of acme" }, s:eval(at, "flow:get('stuck').steps[1].signals"))
      end)
    end)
  end

  it("is found if only a setting has changed", function()
    flows.at_client(code("setting", [[
      assert(node:ready(60))
      setting = node:map("settings"):get("signal") or "plan"]]), function(s, at)
      s:run(1)
      start(s, at, "a", "premium")
      start(s, at, "b", "premium")
      s:restart(at)
      s:run(3)
      s:eval(at, "assert(node:map('settings'):set('signal', 'quit'))")
      signal(s, at, "b", "quit")
      s:restart(at)
      s:run(3)
      assert.equal("quit", s:eval(at, "flow:get('b').result"))
    end)
  end)
end)

describe("a start with the same code", function()
  it("replays a sample of the waiting runs, beside the check of each start", function()
    local RUNS = 30
    flows.at_client(OLD, function(s, at)
      s:eval(at, ("for i = 1, %d do assert(flow:start('r' .. i)) end"):format(RUNS))
      local replays = {}
      for i = 1, 2 do
        s:run(5)
        s:restart(at)
        s:run(60)
        replays[i] = s:eval(at, "replays")
      end
      assert.same({ 2 * RUNS, RUNS + 1 }, replays)
    end)
  end)
end)
