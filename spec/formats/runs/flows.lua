-- The workflows whose runs write.lua leaves open. The spec defines them again, so a change must fit the stored runs.
local M = { PEOPLE = 16 }

---The id of a run says where it stops. Each step notes itself in the map `done`. Unless `is_mended`, one step and one undo fail.
function M.orders(node, is_mended)
  local done = node:map("done")
  local function noting(w, name, needs_mend)
    return function()
      if needs_mend and not is_mended then
        return nil, "the bank is away"
      end
      assert(done:set(w.id, (done:get(w.id) or "") .. name .. ";"))
    end
  end
  local ways = {}
  function ways.sleep(w)
    w:sleep("nap", 5)
    return "awake"
  end
  function ways.signal(w)
    w:wait("go")
    return select(2, w:wait("a", "note")) .. select(2, w:wait("b", "note"))
  end
  function ways.child(w)
    return w:join(w:start("c", node:workflow("child")))
  end
  function ways.job(w)
    return w:job("render", node:queue("renders"), "page")
  end
  function ways.stuck(w)
    w:step("charge", noting(w, "charge", true))
    return "paid"
  end
  function ways.undone(w)
    w:undo("release", noting(w, "release"))
    w:undo("refund", noting(w, "refund", true))
    w:undo("recall", noting(w, "recall"))
    return nil, "sold out"
  end
  return node:workflow("orders", { attempts = 1 }, function(w, input)
    assert(#input == 5000)
    w:step("first", noting(w, "first"))
    return ways[w.id](w)
  end)
end

function M.child(node)
  return node:workflow("child", function(w) return (select(2, w:wait("go"))) end)
end

---Runs that stop in a loop over `pairs`, whose order differs in each process of release 0.3.
function M.payroll(node)
  return node:workflow("payroll", function(w)
    local wages, round = {}, 0
    for i = 1, M.PEOPLE do
      wages[w.id == "numbers" and i * 7919 or "person-" .. i] = 100
    end
    for person in pairs(wages) do
      round = round + 1
      w:txn("pay " .. (w.id == "named" and person or round), function(t)
        local paid = node:map(w.id)
        t:set(paid, person, (t:get(paid, person) or 0) + 1)
      end)
      if round == 8 and w.id ~= "finished" then
        w:wait("funds")
      elseif round == 12 then
        w:sleep("replay", 0.01)
      end
    end
    if w.id == "finished" then
      w:wait("funds")
    end
  end)
end

---Runs with a child that waits for its parent's key, with a join of named children, and with a job.
function M.branches(node)
  return node:workflow("branches", function(w)
    if w.id == "key" then
      return w:join(w:start("a", node:workflow("branches"), nil, { key = "k" }))
    elseif w.id == "named" then
      w:join({ a = w:start("a", node:workflow("child")) })
    else
      w:job("ship", node:queue("parcels"), 1)
    end
    w:wait("go")
  end)
end

---A run fits only the code with the same `name` of the first call.
function M.misfits(node, name)
  return node:workflow("misfits", function(w)
    w:txn(name, function(t) t:add(node:counter("steps"), 1) end)
    w:wait("go")
  end)
end

---The step fails with its tenant and key as the error.
function M.keys(node)
  return node:workflow("keys", { attempts = 1 }, function(w)
    w:step("charge", function(step) return nil, step and w.tenant .. " " .. step.key or "no key" end)
  end)
end

function M.bills(node)
  return node:workflow("bills", { keep = 1e9 }, function(w, fails)
    if fails then
      return nil, "no credit"
    end
    return w:step("charge", function() return "paid" end)
  end)
end

function M.purged(node)
  return node:workflow("purged", function(w) w:wait("go") end)
end

return M
