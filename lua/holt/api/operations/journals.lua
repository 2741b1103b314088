--- The operations on the journals that the script has opened.
-- @module holt.api.operations.journals
local calls = require("holt.api.call")
local errors = require("holt.errors")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local must = require("holt.util.must")
local schema = require("holt.api.schema")

local fail = calls.fail
local PAGE_BYTES = 1 << 20 -- the entry that passes it is the last of an answer

local NAME, KEY = schema.text("The name of the journal.", 255), schema.text("What the entry is about.", 255)
local TYPE = schema.text("The name of the event; with a schema, of its message.", 255)
local HASH = schema.text("Names the entry at every replica.")
local PAYLOAD = { description = "A value that fits the journal's schema or codec." }

---@param call holt.api.Call
---@param name string
---@return any log
local function open(call, name)
  local node = call.node --[[@as table]]
  return node.journals_open[name] or fail("not_found", "the script of node '%s' has not opened a journal '%s'", node.name, name)
end

---The next entry for a page, or the error of an entry that is damaged or cannot be decoded. Neither at the end of the journal.
---@param reader holt.Reader
---@param after? integer The reader begins at this position, which does not belong to the page.
---@return holt.Entry|nil
---@return holt.Error? err
local function next_entry(reader, after)
  while true do
    local ok, found = pcall(reader.next, reader) ---@type boolean, any
    if ok then
      if not found then
        return nil
      elseif found.position ~= after and found.name ~= "EventPeer" then -- That entry is holt's own.
        return found
      end
    elseif not (errors.is(found) and found.position) then
      error(found, 0)
    elseif found.position ~= after then
      found.unreadable_position = found.position
      return nil, found
    end
  end
end

---@type table<string, table>
return {
  journal_append = {
    route = "POST /v1/journals/{name}/entries", rights = { name = "append" }, errors = { "not_found", "codec", "schema", "disk_full" },
    audit = "manual",
    summary = "Append an entry. The answer comes once it is on the disk.",
    request = schema.object({ name = NAME, type = TYPE, payload = PAYLOAD, key = KEY,
      entry_id = schema.text("The entry's key. Nothing is written if this replica keeps an entry of that type and key.", 255),
      holders = schema.integer("Also wait until this many other replicas have it.", 0, 1000),
      majority = schema.boolean("Also wait until a majority of the cluster's voters has it.") }, "name", "type", "payload"),
    answer = schema.object({ hash = HASH, is_new = schema.boolean("With `entry_id`. False: an earlier entry has that id.") }, "hash"),
    run = function(call, request)
      local log = open(call, request.name)
      local options = { key = request.key, id = request.entry_id, holders = request.holders, majority = request.majority }
      local ok, hash, err = pcall(log.emit, log, request.type, request.payload, options)
      if not ok then
        error(type(hash) == "string" and errors.new("invalid", (hash:gsub("^[^\n]-%.lua:%d+: ", ""))) or hash, 0)
      end
      local answer = { hash = must(hash, err) }
      if request.entry_id then
        answer.is_new = err ~= true
      end
      return answer
    end,
  },
  journal_skip = {
    method = "journal_skip", is_remote = true, rights = {}, errors = { "not_found" },
    audit = "always",
    summary = "Up to `position`, skip the entries that this node's handlers are failing on or cannot read.",
    request = schema.object({ name = NAME, position = schema.integer("In this node's replica.", 1) }, "name", "position"),
    answer = schema.object({ count = schema.integer("The handlers and readers that were waiting.") }, "count"),
    run = function(call, request)
      local ok, count = open(call, request.name):skip(request.position)
      must(ok, count)
      return { count = count }
    end,
  },
  journal_release = {
    method = "journal_release", verb = "journal release JOURNAL", rights = { places = "write" },
    audit = "always",
    summary = "After a restore, resume the workflow timeouts that the journal's groups have suspended, as `log:release` does.",
    request = schema.object({ name = NAME, forget = schema.boolean("No wait asks these groups, until their next signal.") }, "name"),
    answer = schema.object({ workflows = schema.list("Those that the groups have signaled.", schema.text("")) }, "workflows"),
    run = function(call, request)
      call:reach("places", require("holt.journal.feeds").MAP)
      local node = call:cluster()
      local workflows = node._feeds().release(node, request.name, { forget = request.forget, timeout = call.timeout })
      call.has_changed_nothing = not workflows[1]
      return { workflows = workflows }
    end,
  },
  journal_read = {
    route = "GET /v1/journals/{name}/entries", rights = { name = "fetch" }, errors = { "not_found" },
    audit = "never",
    summary = "Read entries in the order of this replica. Other replicas have other positions. "
      .. "To skip an unreadable entry, pass its error's `position` as `after`.",
    request = schema.object({ name = NAME, key = KEY, after = schema.integer("Begin after this position. Default 0.", 0),
      limit = schema.integer("At most this many. Default 100.", 1, 1000) }, "name"),
    answer = schema.object({
      entries = schema.list("", schema.object({ position = schema.integer(""), hash = HASH, type = TYPE, payload = PAYLOAD,
        key = schema.bytes("What the entry is about."),
        node = schema.text("Its writer."), time = { type = "number", description = "Seconds since 1970, by the writer's clock." },
        proven = schema.boolean("A certificate vouches for `node`."),
      }, "position", "hash", "type", "node", "time")),
      has_more = schema.boolean("Ask again, with the last position as `after`."),
    }, "entries", "has_more"),
    run = function(call, request)
      local answer, bytes = { entries = json.array({}), has_more = false }, 0
      local from = (request.after or 0) > 0 and request.after or "start"
      local reader <close> = must(open(call, request.name):read({ from = from, key = request.key }))
      local entry, err = must(next_entry(reader, request.after))
      local limit = request.limit or 100
      while entry and #answer.entries < limit and bytes <= PAGE_BYTES do
        local told = { position = entry.position, hash = entry.hash, type = entry.name, payload = entry.payload, key = entry.key,
          node = entry.node, proven = entry.proven, time = entry.time }
        answer.entries[#answer.entries + 1], bytes = told, bytes + #must(jsonable.encode(jsonable.value(told)))
        entry, err = next_entry(reader, request.after)
      end
      answer.has_more = entry ~= nil or err ~= nil -- A page ends before an unreadable entry, and the next request gets its error.
      return answer
    end,
  },
}
