--- The task that keeps an offline copy in step with the cluster.
--
-- - Load the copy, and wait for contact. A barrier makes sure that the member does not lag behind the copy.
-- - The member judges the mark of the copy. Unless that shows that the copy is of the cluster's history, compare the entries.
-- - A copy without a mark that the member knows is trusted only by the process that has sent it.
-- - Poll for changes, as a watch does. If they are gone or cost far more, compare the entries.
-- - Each step builds a new tree and stores it. Only then do reads and listeners see it.
-- - Contact ends, or a step fails: the copy stays as it is, and the task begins again.
-- @module holt.backend.client.copy.follower
local ask = require("holt.backend.client.ask")
local backoff = require("holt.util.backoff")
local compare = require("holt.backend.client.copy.compare")
local core = require("holt.core")
local defer = require("holt.util.defer")
local entries = require("holt.objects.entries")
local errors = require("holt.errors")
local must = require("holt.util.must")
local replay = require("holt.backend.client.copy.replay")

local FIELDS = 5 -- of a change in a list of core.object_past: type, key, old, new, revision
local POLL, WAIT_MAX, RETRY_MAX = 600, 3600, 60 -- seconds
local TOLD_MAX, TOLD_BYTES = 10000, 4 << 20 -- Listeners get `resync` in place of a larger difference.
local ORIGIN_DIGITS = 8 -- A restore keeps this many digits of a cluster's id: see holt_cluster_ids_are_related.
-- After these errors the stored copy is replaced, and after `io` if a member can send another. Otherwise it is loaded again.
local UNUSABLE = { corrupt = true, protocol = true, wrong_version = true }

---@alias holt.CopyVerdict "same"|"other"|"unknown" Whether the cluster's history has the revision of a copy.
---@alias holt.CopyPast "intact"|"destroyed"|"unknown" Whether the map was destroyed after the revision of a copy.

local function no_pages() end

---Ask the member, and raise if contact ends first: the next member may lag, or belong to another cluster.
---@param copy holt.Copy
---@param is_idle boolean Give up, and return nothing, as soon as the copy is known to be behind.
---@return any ...
local function question(copy, is_idle, ...)
  local results
  local task = core.go_uncounted(function(...)
    results = table.pack(ask.wait(copy.node, math.huge, ...))
    copy.wake:open()
  end, ...)
  local _ <close> = defer(task.cancel, task)
  while copy.tracker:contact() do
    if results then
      copy.member_mark, copy.member_boot = copy.tracker:mark()
      copy.is_member_durable = copy.tracker:is_durable()
      return must(table.unpack(results, 1, results.n))
    elseif is_idle and copy:is_behind() then
      return
    end
    copy.wake:shut()
    core.doze(WAIT_MAX, math.huge, copy.wake)
  end
  error(errors.new("no_quorum", "no member with a leader serves this client"), 0)
end

---The difference as a list of core.object_past; nil if it is too large.
---@param old holt.Entries
---@param new holt.Entries
---@param revision integer
---@return any[]|nil
local function net_changes(old, new, revision)
  local list, bytes = {}, 0
  for page in entries.difference(old, new) do
    local at = 1
    while at <= #page do
      local key, value, changed, following = core.page_entry(page, at)
      local _, before = old:get(key)
      local change = { "insert", key, before or false, value, revision } ---@type any[]
      if changed == 0 then
        change[1], change[4] = "remove", false
      elseif before then
        change[1] = "update"
      end
      table.move(change, 1, FIELDS, #list + 1, list)
      at, bytes = following, bytes + #value + #(before or "")
      if #list > TOLD_MAX * FIELDS or bytes > TOLD_BYTES then
        return nil
      end
    end
  end
  return list
end

---What is stored with a revision that the member has told in its latest reply, or before.
---@param copy holt.Copy
---@param cluster string
---@param revision integer
---@param confirmed? number
---@return holt.CopyState
local function state_of(copy, cluster, revision, confirmed)
  return { revision = revision, cluster = cluster, mark = copy.member_mark, boot = copy.member_boot,
    is_durable = copy.is_member_durable, stamp = copy.age:stamp(confirmed) }
end

---A comparison does not tell a map that is destroyed from one that is empty.
---@param copy holt.Copy
---@return boolean
local function is_destroyed(copy)
  local reply = question(copy, false, "reads.one", 0, must(core.msgpack_encode("object_size", copy.target.text)))
  return select(3, must(core.msgpack_decode(reply))) == 0
end

---@param copy holt.Copy
---@param step holt.CopyStep
---@param confirmed? number When these were all changes that there are.
local function step_by_changes(copy, step, confirmed)
  local page, is_cleared = replay.page_of(step.list, copy.revision)
  local tree = is_cleared and copy:empty() or copy.entries:share()
  local unused <close> = defer(entries.free, tree)
  must(tree:apply(page))
  local state = state_of(copy, copy.cluster, step.upto, confirmed)
  local pages = { page }
  copy:store(state, tree, is_cleared and entries.difference(copy.entries, tree) or function() return table.remove(pages) end)
  unused:dismiss()
  copy:publish(state, tree, { from = copy.revision, upto = step.upto, list = step.list })
end

---Bring the draft to the member's present revision.
---@param copy holt.Copy
---@return integer revision
local function fill_draft(copy)
  copy.is_in_step = false
  if not copy.draft then
    copy.draft = { entries = copy.entries and copy.entries:share() or copy:empty(), since = copy.revision }
  end
  return compare(copy, copy.draft, function(...) return question(copy, false, ...) end)
end

---Whether an entry has outlasted a net difference, which rules out a `clear` and a `destroy`.
---@param old holt.Entries
---@param list any[]
---@return boolean
local function has_survivor(old, list)
  local left = old:size()
  for at = 1, #list, FIELDS do
    if list[at] ~= "insert" then
      left = left - 1
    end
  end
  return left > 0
end

---@param copy holt.Copy
---@param state holt.CopyState
---@param began number When the comparison began.
---@param verdict holt.CopyVerdict The difference is right in any history, so "unknown" is told as "same" is.
---@param past holt.CopyPast
local function step_to_draft(copy, state, began, verdict, past)
  local old, tree = copy.entries, copy.draft.entries
  local is_same_history = verdict ~= "other" and state.revision >= copy.revision
  local list = old and is_same_history and net_changes(old, tree, state.revision)
  local may_hide_destroy = list and past ~= "intact" and not has_survivor(assert(old), list)
  copy:store(state, tree, old and entries.difference(old, tree) or no_pages)
  if old and not is_same_history then
    copy:log("warn", "the cluster was restored or replaced, so the copy has taken its entries from that cluster and discarded the old ones")
    copy.history.era = copy.history.era + 1
  end
  copy.draft = nil
  copy.age:confirm(began)
  copy.age:freeze()
  copy:publish(state, tree, list and { from = copy.revision, upto = state.revision, list = list, is_net = true } or nil)
  if not may_hide_destroy then
    return
  elseif past == "destroyed" and tree:size() == 0 then
    copy:tell("destroy")
  elseif copy:is_heard("destroy") then
    copy:log("warn", "its listeners may have missed a 'destroy': the map may have been destroyed while this node was away, "
      .. "and the members have discarded that history; listeners get only the keys that differ")
  end
end

---Ask before the comparison, because a later destroy comes among the changes that follow it.
---@param copy holt.Copy
---@return holt.CopyPast
local function ask_past(copy)
  local has_existed = copy.entries ~= nil and copy.entries:size() > 0
  if has_existed and copy:is_heard("destroy") and is_destroyed(copy) then
    return "destroyed"
  end
  return "unknown"
end

---@param copy holt.Copy
---@param cluster string
---@param verdict holt.CopyVerdict
---@param past holt.CopyPast
local function step_by_comparing(copy, cluster, verdict, past)
  local began = core.now()
  local revision = fill_draft(copy)
  step_to_draft(copy, state_of(copy, cluster, revision, began), began, verdict, past)
end

---Compare a copy of unknown history, and still tell its listeners each change if the member retains them.
---@param copy holt.Copy
local function step_by_verifying(copy)
  local began, past = core.now(), ask_past(copy)
  local revision = fill_draft(copy)
  local steps = replay.fetch(copy, revision, function(...) return question(copy, false, ...) end)
  if not steps or not replay.leads_to(copy, steps, copy.draft.entries) or revision < copy.revision then
    return step_to_draft(copy, state_of(copy, copy.cluster, revision, began), began, steps and "other" or "unknown", past)
  end
  entries.free(copy.draft.entries)
  copy.draft = nil
  for _, step in ipairs(steps) do
    step_by_changes(copy, step)
  end
end

---One poll, and the step that it calls for.
---@param copy holt.Copy
local function poll(copy)
  local is_idle = not copy:is_behind() and copy.age.is_following
  local seen, began = copy.tracker:seen(), core.now()
  local seconds = is_idle and POLL or 0
  local list, upto = question(copy, is_idle, "watches.poll", copy.target.text, copy.revision, copy.prefix, seconds, true)
  copy.age:freeze()
  if list == nil then
    return
  elseif not list or upto < copy.revision then
    return step_by_comparing(copy, copy.cluster, "same", ask_past(copy))
  end
  local is_complete = #list == 0 or upto >= seen
  local confirmed = is_idle and core.now() - copy.age:get() or began
  local step = { from = copy.revision, upto = upto, list = list }
  step_by_changes(copy, step, is_complete and confirmed or nil)
  if is_complete then
    copy.age:confirm(confirmed)
    copy:caught_up(seen)
  end
end

---@param copy holt.Copy
---@param cluster string
---@param verdict? holt.CopyVerdict The member's. It has none for a copy of another cluster.
---@return holt.CopyVerdict
local function judge(copy, cluster, verdict)
  local _, boot = copy.tracker:mark()
  if cluster ~= copy.cluster then
    return "other"
  elseif verdict == "same" or verdict == "other" then
    return verdict --[[@as holt.CopyVerdict]]
  elseif boot and boot == copy.boot then -- The state of a process never goes back.
    return "same"
  end
  return "unknown"
end

---A cluster without data directories begins anew whenever all its members restart, so by default a copy of it is not protected.
---@param copy holt.Copy
---@return boolean
local function is_protected(copy)
  local option = copy.node.cluster_settings.protects_offline_maps
  if option ~= nil then
    return option
  end
  local is_durable = copy.is_durable
  if is_durable == nil then -- A copy that 0.5 has stored lacks it. The new cluster is probably set up like the former one.
    is_durable = copy.tracker:is_durable()
  end
  return is_durable
end

---Raise if the copy is protected, and the cluster is neither its own nor restored from its own.
---@param copy holt.Copy
---@param cluster string
local function refuse_foreign(copy, cluster)
  if not copy.cluster or not is_protected(copy) then
    return
  end
  if cluster:sub(1, ORIGIN_DIGITS) ~= copy.cluster:sub(1, ORIGIN_DIGITS) then
    error(errors.new("foreign", "it keeps its entries, because they came from another cluster (cluster.protect_offline_maps); "
      .. "restore that cluster from a backup, or stop this node and remove copies/ from its data directory"), 0)
  end
end

---It ends only by an error.
---@param copy holt.Copy
---@param pauses holt.Backoff
local function follow(copy, pauses)
  must(core.cluster_wait(copy.node, "barrier", RETRY_MAX))
  local cluster = must(core.cluster_status(copy.node)).id
  refuse_foreign(copy, cluster)
  local since = cluster == copy.cluster and copy.revision or nil
  local limits = { keys = TOLD_MAX, bytes = TOLD_BYTES }
  local is_cheaper, verdict = question(copy, false, "copies.is_cheaper", copy.target.text, since, copy.prefix, limits, copy.mark)
  copy:rebase_writes()
  verdict = judge(copy, cluster, verdict)
  if verdict == "other" or is_cheaper then
    step_by_comparing(copy, cluster, verdict, is_cheaper and "intact" or "unknown")
  elseif verdict == "unknown" then
    step_by_verifying(copy)
  elseif copy.draft then
    step_by_comparing(copy, cluster, verdict, ask_past(copy))
  end
  while true do
    poll(copy)
    copy:remove_outdated()
    pauses:reset()
  end
end

---@param copy holt.Copy
local function load(copy)
  local tree = copy:empty()
  copy.draft = { entries = tree, since = math.maxinteger } -- After damage, the entries before it need not be fetched.
  local state = copy.files:load(tree)
  copy.draft, copy.problem = nil, nil
  if state then
    copy:adopt(state, tree)
    copy.age:restore(state.stamp)
    copy.history:restart(state.revision)
  end
end

---@param copy holt.Copy
local function store_age(copy)
  local state = { revision = copy.revision, cluster = copy.cluster, mark = copy.mark, boot = copy.boot,
    is_durable = copy.is_durable, stamp = copy.age:stamp() }
  copy:store(state, copy.entries, no_pages)
end

---Run `f(copy, …)`, and note its failure.
---@param copy holt.Copy
---@param f function
local function attempt(copy, f, ...)
  local is_done, err = pcall(f, copy, ...)
  if is_done then
    return
  elseif not errors.is(err) then
    copy:fail(errors.new("protocol", errors.text(err)))
  elseif err.code == "canceled" or copy.is_closed then
    error(err, 0)
  elseif not errors.is_transient(err, "closed") then
    copy:fail(err)
  end
end

---@param copy holt.Copy
return function(copy)
  local pauses = backoff.new(0.05, RETRY_MAX)
  while copy.files do
    attempt(copy, load)
    if not copy.problem or UNUSABLE[copy.problem.code] then
      break
    elseif copy.problem.code == "io" and copy.tracker:arm() then
      break
    end
    copy.loaded:open()
    pauses:sleep()
  end
  if copy.draft and copy.draft.entries:size() == 0 then
    copy.draft = nil
  end
  copy.loaded:open()
  copy:notify()
  while true do
    while not copy.tracker:arm() do
      copy.wake:shut()
      core.doze(WAIT_MAX, math.huge, copy.wake)
    end
    attempt(copy, follow, pauses)
    local was_following = copy.age.is_following
    copy.age:freeze()
    copy.is_in_step = false
    copy:notify()
    if was_following then
      attempt(copy, store_age)
    end
    if copy.tracker:contact() then
      pauses:sleep()
    end
  end
end
