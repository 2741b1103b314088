--- The ways in which a deploy changes one call of an order, as docs/run/workflow-deploys.md gives them.
--
-- A recipe has a function for each script: the first release, the deploy, and its rollback. `pay(name)` declares the undo of a payment
-- and then makes it. `is_paid` says whether an order that has known only that script makes the payment.
local function always(_, call, pay)
  pay(call.name)
end

local function never() end

local function if_begun(w, call, pay)
  if w:began(call.name) then
    pay(call.name)
  end
end

local function unless_passed(w, call, pay)
  if w:began(call.name) or not w:began(call.following) then
    pay(call.name)
  end
end

local function by_version(first, second)
  return function(w, call, pay)
    if w.version >= 2 then
      second(w, call, pay)
    else
      first(w, call, pay)
    end
  end
end

local function renamed(from, to)
  return function(w, call, pay)
    local former = call.name .. from
    pay(w:began(former) and former or call.name .. to)
  end
end

local function with_own_key(_, call, pay)
  pay(call.name, call.id)
end

local ADDS, REMOVES, KEEPS = { false, true, false }, { true, false, true }, { true, true, true }

return {
  append = { never, always, if_begun, is_paid = ADDS },
  insert = { never, unless_passed, if_begun, is_paid = ADDS },
  remove = { always, if_begun, unless_passed, is_paid = REMOVES },
  rename = { always, renamed("", " anew"), renamed(" anew", ""), is_paid = KEEPS },
  insert_by_version = { never, by_version(never, always), by_version(never, if_begun), is_paid = ADDS, is_versioned = true },
  remove_by_version = { always, by_version(always, never), by_version(always, unless_passed), is_paid = REMOVES, is_versioned = true },
  change_key = { with_own_key, by_version(with_own_key, always), by_version(with_own_key, always), is_paid = KEEPS, is_versioned = true },

  -- These two ignore the manual, so their runs may need a skip or a forced cancel.
  insert_unguarded = { never, always, never, is_paid = ADDS, is_unguarded = true },
  remove_unguarded = { always, never, always, is_paid = REMOVES, is_unguarded = true },
}
