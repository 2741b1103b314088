--- holt journal check: whether another schema still reads what is there.
local errors = require("holt.errors")
local history = require("holt.journal.history")
local open = require("holt.cli.journal.open")
local progress_bar = require("holt.util.progress")
local schemas = require("holt.schema")
local term = require("holt.cli.lib.term")

local verb = {
  name = "journal check",
  usage = "holt journal check NEW.proto --data FOLDER [--name NAME] [--accept]",
  summary = "Check that a new schema is compatible with a journal's entries. The command decodes every entry with NEW.proto, and exits "
    .. "with 5 at the first entry that fails to decode, loses a field or changes its meaning. --accept stores any schema that keeps all "
    .. "stored fields, even if meanings change or the schema was rejected when the journal was opened (schema_conflict).",
  examples = {
    { "holt journal check shop.v2.proto --data data", "check a new schema before you deploy it" },
    { "holt journal check shop.v2.proto --data data --accept", "check the schema, and store it as the journal's schema" },
    { "holt journal check shop.v2.proto --data data && mv shop.v2.proto shop.proto", "use the exit code in a script" },
  },
  flags = { open.kept[1], open.kept[2], open.FOLDER, { "accept",
    help = "store the schema as the journal's schema, if it can decode all entries" } },
  arguments = { min = 1, max = 1, names = "NEW.proto" },
}

-- What is wrong with an entry under this schema, or nil.
local function problem_of(schema, entry)
  if entry.name == "EventPeer" then
    return nil
  end
  local message, err = schema:message(entry.name)
  if message then
    local ok
    ok, err = message.check(entry.payload)
    if ok then
      return nil
    end
  end
  return err
end

-- Whether a schema may lack a part of this entry: the journal goes back to that schema, or has gone back from the entry's schema.
local function may_lack(log, past, entry, is_rollback)
  if is_rollback then
    return true
  end
  return log.codecs:decode_earlier(entry.name, entry.payload) ~= nil and problem_of(past.current, entry) ~= nil
end

local function fail(entry, err)
  err.message = ("entry %s (%s, position %d, by %s): %s"):format(entry.hash, entry.name, entry.position, entry.node, err.message)
  error(err, 0)
end

-- An entry that the new schema reads differently is an error, unless the schema is accepted.
local function check(log, schema, path, is_accepted)
  local count, changed = 0, 0
  local past = history.load(log[1])
  local difference, is_rollback = past:misreading(schema), past:replaced_at(schema) ~= nil
  local total = math.max(log:stats().next, 1)
  for entry in log:read({ raw = true }) do
    local err = problem_of(schema, entry)
    if err and not may_lack(log, past, entry, is_rollback) then
      fail(entry, err)
    end
    local text = difference and entry.name ~= "EventPeer" and difference(entry.name, entry.payload)
    if text and err then
      fail(entry, err)
    elseif text and not is_accepted then
      fail(entry, errors.new("schema", text, { hint = "--accept takes the schema all the same" }))
    end
    changed = changed + (text and 1 or 0)
    count = count + 1
    if count % 1000 == 0 then
      progress_bar("checking", entry.position / total)
    end
  end
  progress_bar("checking", nil)
  if is_accepted then
    past:accept(schema)
  end
  term.print(("%d entries can be read with %s%s%s"):format(count, path, is_accepted and ", which is now the journal's schema" or "",
    changed > 0 and ("; %d of them are read as something else (their meaning changes)"):format(changed) or ""))
  return 0
end

function verb.run(values, arguments)
  local schema, err = schemas.new(arguments[1], { folders = values.folder })
  if not schema then
    return open.fail(err)
  end
  return open.use(open.open(values, true), check, schema, arguments[1], values.accept)
end

return verb
