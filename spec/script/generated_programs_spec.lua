-- Generated programs lose nothing at a cancel, a stop or a reload. Read generated/generator.lua first, and then judge.lua.
-- HOLT_SEED is the first seed. HOLT_SEEDS says how many run; 2000 is the long run.
local generator = require("spec.script.generated.generator")
local lists = require("holt.util.lists")
local search = require("spec.script.generated.search")
local seeds = require("spec.helper.seeds")

local PER_SPEC = 25
local COUNT_MIN = os.getenv("HOLT_SEED") and 1 or 6 -- One program has only a few kinds of places and acts.
local LAST = seeds.first + math.max(seeds.count(36), COUNT_MIN) - 1
local REPEAT = "To repeat it: HOLT_SEED=%d HOLT_SEEDS=1 busted --lua=lua5.4 spec/script/generated_programs_spec.lua --filter=lose"

describe("generated programs", function()
  local function define(first, last, tag)
    it(("lose nothing with the seeds %d to %d%s"):format(first, last, tag), function()
      for seed = first, last do
        local report = search.check(seed)
        if report then
          error(report .. REPEAT:format(seed), 0)
        end
      end
    end)
  end
  define(seeds.first, seeds.first, "")
  for first = seeds.first + 1, LAST, PER_SPEC do
    define(first, math.min(first + PER_SPEC - 1, LAST), " #slow")
  end
end)

describe("the judge of generated programs", function()
  -- One member feeds a place of each of these kinds, and gets the tokens.
  local function plan_with(kinds)
    local plan = { seed = 1, places = {}, roles = {}, acts = {}, parts = 0 }
    local function add(role)
      plan.parts = plan.parts + 1
      role.part, role.node, role.rounds, role.pause = plan.parts, "n1", 3, 0.1
      role.call = { place = role.place, wait = 0.5, wrappers = {} }
      table.insert(plan.roles, role)
    end
    for id, kind in ipairs(kinds) do
      plan.places[id] = { id = id, kind = kind, capacity = 1, node = "n1" }
      if kind ~= "lock" then
        add { kind = "feeder", place = id }
      end
      add { kind = lists.find({ "channel", "watch", "pop", "job", "lock" }, kind) and "taker" or "listener", place = id }
    end
    return plan
  end

  local function rules_broken(kinds, setup)
    return lists.keys((search.faults(generator.reduce(plan_with(kinds)), setup)))
  end

  local function drop_everything()
    require("spec.script.generated.tokens").got = function() end
  end

  it("notices each kind of token, lease and lock that does not reach the program", function()
    local kinds = { "event", "notify", "publish", "map", "watch", "channel", "pop", "job", "lock" }
    assert.same({}, rules_broken(kinds))
    local expected = { "change_lost", "event_lost", "item_lost", "lease_left", "lock_left", "notify_lost", "publish_lost", "value_lost",
      "watch_lost" }
    assert.same(expected, rules_broken(kinds, drop_everything))
  end)

  it("notices a job that goes back with one attempt less", function()
    assert.same({ "attempt_used" }, rules_broken({ "job" }, function()
      require("spec.script.generated.tokens").got = function(job)
        assert(job:nack { delay = 600 })
      end
    end))
  end)

  it("notices a warning about a channel that carries no work, and leftovers that are not logged #slow", function()
    local plan = plan_with { "channel" }
    table.remove(plan.roles) -- Without its taker, the channel keeps a token.
    plan.acts = { { kind = "restart", after = 1, nodes = { "n1" } } }
    local function rules_broken_by(setup)
      return lists.keys((search.faults(generator.reduce(plan), setup)))
    end
    assert.same({}, rules_broken_by(nil))
    assert.same({ "false_warning" }, rules_broken_by(function()
      local loss = require("holt.script.channel_loss")
      function loss.track(channel)
        loss.uses[channel] = { has_consumer = true, last_reported = 0 }
      end
    end))
    assert.same({ "value_lost" }, rules_broken_by(function()
      getmetatable(require("holt.script.channel_loss").new()).log = function() end
    end))
  end)

  describe("notices workers #slow", function()
    -- A poller sends faster than the worker of a stashed channel can follow. A reload and a restart meet the backlog.
    local function rules_broken_by(setup)
      local plan = { seed = 1, places = { { id = 1, kind = "worked", capacity = 16, node = "n1", is_stashed = true } } }
      plan.roles = {
        { kind = "worker", part = 1, node = "n1", place = 1, work = { seconds = 0.1 } },
        { kind = "poller", part = 2, node = "n1", rounds = 5, pause = 0.01, call = { place = 1, wait = 1, wrappers = {} } },
      }
      plan.acts = { { kind = "reload", after = 0.2, nodes = { "n1" } }, { kind = "restart", after = 0.2, nodes = { "n1" } } }
      return lists.keys((search.faults(generator.reduce(plan), setup)))
    end

    it("that ignore their options", function()
      assert.same({}, rules_broken_by(nil))
      assert.same({ "batch_too_large", "too_many_calls", "value_overtaken" }, rules_broken_by(function()
        local methods = getmetatable(require("holt").channel(1))
        local work = methods.work
        function methods.work(channel, f)
          return work(channel, f, { workers = 2, batch = 2, linger = 0.05 })
        end
      end))
    end)

    it("that are plain background tasks", function()
      assert.same({ "not_worked_off", "too_many_calls", "value_lost" }, rules_broken_by(function()
        local holt = require("holt")
        getmetatable(holt.channel(1)).work = function(channel, f)
          holt.go(function()
            for token in function() return channel:receive() end do
              f(token)
            end
          end)
        end
      end))
    end)

    it("whose sender is never told to stop", function()
      assert.same({ "wrong_stopping" }, rules_broken_by(function()
        require("holt").stopping = function() end
      end))
    end)
  end)

  it("shrinks a failing program to the roles that matter #slow", function()
    local short = search.shrink(plan_with { "event", "pop", "job" }, "item_lost", drop_everything)
    assert.same({ "feeder", "taker" }, lists.pluck(short.program.roles, "kind"))
    assert.matches("p2:pop", short.text)
    assert.not_matches("p3", short.text)
  end)
end)
