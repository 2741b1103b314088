--- Which codecs a journal has: those of the schema or codec it is opened with, else those it was made with, which are kept
-- beside its entries.
-- @module holt.journal.payloads
local codecs = require("holt.journal.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local history = require("holt.journal.history")
local schemas = require("holt.schema")
local versioned = require("holt.script.versioned")

local M = {}

-- The note "codec" cannot hold this, because every release takes its text as the name of a built-in codec.
local CUSTOM_NOTE = "custom_codec"
local CUSTOM_LEFT_OUT = "journal '%s' had a custom codec, and is opened without it, so its entries may be misread; "
  .. "give node:journal that codec again, or name the built-in codec or the schema that replaces it"

---A command clears this, because it cannot be given a custom codec.
M.warns_of_custom_codec = true

---@param log table
---@return boolean
function M.had_custom_codec(log)
  return core.journal_note(log[1], CUSTOM_NOTE) ~= nil
end

-- The schema that is asked for, else the one that is kept; nil when there is none, nil and an error when it is broken.
local function find_schema(box, given)
  if type(given) == "table" then
    return given
  elseif given then
    return schemas.new(given)
  end
  local kept = core.journal_note(box, "schema")
  if kept then
    return schemas.load(kept)
  end
end

---A codec in the place of another, or of a schema: what is there could not be read any more, and what is written would be of two
---kinds. Functions of the script's own are not compared: they may well read what a built-in codec wrote.
---@param box userdata
---@param given { schema?: string|holt.Schema, codec?: string|table }
---@return holt.Error|nil
function M.codec_conflict(box, given)
  local first, after = core.journal_bounds(box)
  local kept, schema = core.journal_note(box, "codec"), core.journal_note(box, "schema")
  if first == after or not (schema or kept) then
    return nil
  elseif schema and (given.schema or not given.codec) then
    return nil
  elseif not schema and not given.schema and (not given.codec or type(given.codec) == "table" or given.codec == kept) then
    return nil
  end
  local was = schema and "has a schema" or ("has the codec '%s'"):format(kept)
  local wanted = type(given.codec) == "string" and ("the codec '%s'"):format(given.codec) or given.codec and "a codec" or "a schema"
  return errors.new("option_conflict", ("this journal %s: it cannot be opened with %s in its place"):format(was, wanted), {
    hint = "leave that out, or bring its entries into a new folder: holt journal export --data OLD | holt journal import - --data NEW "
      .. (given.codec and "--codec NAME" or "--schema FILE"),
  })
end

-- A schema is refused where entries that are here could be read wrongly with it.
local function conflict(past, name, schema, may_yield)
  local problems, err = past:conflict(schema, may_yield)
  if err then
    local message = ("journal '%s': cannot check its entries against the schema: %s"):format(name, err.message)
    return errors.new(err.code, message, { cause = err })
  elseif not problems then
    return nil
  end
  local title, file, first_step = schema.name, schema.name, ""
  if schema.is_from_text then
    title, file, first_step = "given as text", "NEW.proto", "save the text as NEW.proto; then "
  end
  return errors.new("schema_conflict", ("journal '%s': the schema %s conflicts with the schema that its entries were "
    .. "written with: %s"):format(name, title, problems), {
      hint = ("%s`holt journal check %s --data FOLDER --name %s` names the first entry concerned; with --accept it takes the schema, if "
        .. "that reads all entries"):format(first_step, file, name),
    })
end

local function set_note(box, key, value)
  if core.journal_note(box, key) ~= value then
    core.journal_set_note(box, key, value)
  end
end

-- What is given is kept; the other kind, of a time when there were no entries, is forgotten.
local function keep(box, given, schema)
  if not core.journal_bounds(box) then -- The script has closed the journal.
    return
  elseif given.schema then
    set_note(box, "codec", nil)
    set_note(box, CUSTOM_NOTE, nil)
    history.load(box):store(schema)
  elseif type(given.codec) == "string" then
    set_note(box, "schema", nil)
    set_note(box, CUSTOM_NOTE, nil)
    set_note(box, "codec", given.codec)
  elseif given.codec then
    set_note(box, CUSTOM_NOTE, "1")
  end
end

-- The options of the codecs that `given` asks for, or nil and an error.
local function plan(box, name, given, may_yield)
  local err = M.codec_conflict(box, given)
  local wanted = { default = given.codec or core.journal_note(box, "codec") }
  if not err and (given.schema or not given.codec) then -- a codec in the schema's place makes us forget it
    wanted.schema, err = find_schema(box, given.schema)
  end
  if wanted.schema then
    local past = history.load(box)
    err = conflict(past, name, wanted.schema, may_yield)
    wanted.earlier, wanted.misreading = past:beyond(wanted.schema), past:misreading(wanted.schema)
  end
  if err then
    return nil, err
  end
  local lacks_codec = type(given.codec) ~= "table" and core.journal_note(box, CUSTOM_NOTE)
  if lacks_codec and M.warns_of_custom_codec then
    core.log("warn", CUSTOM_LEFT_OUT:format(name))
  end
  return wanted
end

-- A reload stores its schema only when it succeeds. But an entry that its top level writes stays, and so must its meaning.
local function adopt(made, box, given, wanted)
  local version, err = made:use(wanted)
  if not version then
    return nil, err
  end
  function version.on_write()
    version.on_write = nil
    if wanted.schema and core.journal_bounds(box) then
      history.load(box):remember(wanted.schema)
    else
      keep(box, given)
    end
  end
  versioned.when_active(function()
    version.on_write = nil
    made.is_typed = wanted.schema ~= nil or wanted.default ~= nil
    keep(box, given, wanted.schema)
  end)
  return made
end

---The codecs of an open journal; nil and an error when its schema is broken (`schema`) or does not go together with the
---kept one (`schema_conflict`), or when the codec or schema that is given is of another kind than the one that is kept
---(`option_conflict`).
---@param box userdata
---@param name string
---@param given { schema?: string|holt.Schema, codec?: string|table }
---@return holt.JournalCodecs|nil
---@return holt.Error?
function M.new(box, name, given)
  local wanted, err = plan(box, name, given, false)
  local made
  if wanted then
    made, err = codecs.new(wanted)
  end
  if not made then
    return nil, err
  end
  return adopt(made, box, given, wanted)
end

---Read the schema again for a new run of the script. The errors are those of `new`.
---@param made holt.JournalCodecs
---@param box userdata
---@param name string
---@param given { schema?: string|holt.Schema, codec?: string|table }
---@param may_yield boolean
---@return holt.JournalCodecs|nil
---@return holt.Error?
function M.renew(made, box, name, given, may_yield)
  local wanted, err = plan(box, name, given, may_yield)
  if not wanted then
    return nil, err
  end
  return adopt(made, box, given, wanted)
end

return M
