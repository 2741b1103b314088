--- The contents of one object, for the dashboard: a map in pages and one of its values, and the first rows of other objects.
-- @module holt.monitor.pages.contents
local api = require("holt.api")
local core = require("holt.core")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local must = require("holt.util.must")
local registry = require("holt.objects.registry")
local schema = require("holt.api.schema")
local show = require("holt.util.show")
local texts = require("holt.monitor.pages.texts")

local SEARCHED_MAX = 10000 -- The most entries that one request reads.
local VALUE_MAX = 256 * 1024 -- The most encoded bytes of a value that is shown whole. Formatting it blocks the event loop.
local VALUE_WIDTH = 60 -- columns
local TOKEN_BYTES = 500 -- The most bytes of an encoded key that the page's address holds.
local STALE = { stale = true }

---A string stands in quotes, so that `42` and `"42"` differ, and spaces at its ends show.
---@param value any
---@return string
local function text_of(value)
  return texts.cut(show.text(value), texts.CELL)
end

---Whether a value matches a search. A string matches both as it is stored and as it is shown, with quotes and escapes.
---@param value any
---@param word string
---@return boolean
local function contains(value, word)
  if type(value) == "string" then
    local is_found = value:find(word, 1, true) ~= nil
    if is_found or not word:find('["\\]') then
      return is_found
    end
  end
  return text_of(value):find(word, 1, true) ~= nil
end

--- Maps ---------------------------------------------------------------------------------------------------------------

---The token that stands for a key in the page's address: the encoded key in hexadecimal. A long key would not fit into a request,
---so its token has only its first bytes and its digest.
---@param map table
---@param key any
---@return string
local function token_of(map, key)
  local bytes = must(core.object_encode(map[1], key, true))
  local beginning = core.to_hex(bytes:sub(1, TOKEN_BYTES))
  return #bytes > TOKEN_BYTES and beginning .. "-" .. core.sha256_hex(bytes) or beginning
end

---Iterate over the entries of a map in the order of their keys.
---@param map table
---@param after? string An encoded key, or the beginning of one.
---@param limit integer
local function entries(map, after, limit)
  local next_entry, err, _, view = core.object_pairs(map[1], false, nil, after, limit)
  return must(next_entry, err), nil, nil, view
end

---The encoded key that a token stands for. If a long key has been removed, the result is its first bytes, so that the next page
---skips no key.
---@param map table
---@param token string
---@return string
local function bytes_of(map, token)
  local hex, digest = token:match("^([^-]*)%-?(.*)$")
  local beginning = core.from_hex(hex) or error("the address is damaged; choose the map again", 0)
  if digest ~= "" then
    for key in entries(map, beginning, SEARCHED_MAX) do
      if token_of(map, key) == token then
        return must(core.object_encode(map[1], key, true))
      end
    end
  end
  return beginning
end

---The first page of a search begins with the keys that the word names exactly, wherever they are in the map.
---@param map table
---@param word string
---@param after? string The token of the last key that the previous page has read.
---@return table
local function map_page(map, word, after)
  local page = { rows = json.array(), searched = 0 }
  local is_exact = {}
  local function add(key, value, token)
    local text = text_of(value)
    local is_cut = text:find("…", 1, true)
    table.insert(page.rows, { text_of(key), text, is_cut and token or nil })
  end
  for _, key in ipairs(texts.keys_named(word)) do
    local ok, value = pcall(map.get, map, key, STALE) -- The map's codec may refuse a key of this type.
    if ok and value ~= nil then
      local token = token_of(map, key)
      is_exact[token] = true
      if not after then
        add(key, value, token)
      end
    end
  end
  local last
  for key, value in entries(map, after and bytes_of(map, after), SEARCHED_MAX + 1) do
    if #page.rows == texts.ROWS or page.searched == SEARCHED_MAX then
      page.cursor = token_of(map, last)
      break
    end
    page.searched = page.searched + 1
    last = key
    local token = contains(key, word) and token_of(map, key)
    if token and not is_exact[token] then
      add(key, value, token)
    end
  end
  return page
end

---@param map table
---@param token string
---@return table
local function opened_value(map, token)
  local is_key, key = core.object_decode(map[1], bytes_of(map, token), true)
  local entry = is_key and must(map:entry(key, STALE))
  if not entry then
    return { note = "The map has no such key." }
  end
  local is_whole = #must(core.object_encode(map[1], entry.value)) <= VALUE_MAX
  local text = show.text(entry.value, { width = VALUE_WIDTH, is_plain = true, is_whole = is_whole })
  if is_whole then
    return { key = text_of(key), value = show.utf8(text) }
  end
  return { key = text_of(key), value = texts.cut(text, VALUE_MAX), note = "This is a part of a large value; holt get shows all." }
end

--- Other objects ------------------------------------------------------------------------------------------------------

---@param handle table A counter, queue or record.
---@param word string
---@return table
local function rows_of(handle, word)
  local rows = json.array()
  local searched = 0
  if handle.kind == "counter" then
    return { rows = { { "value", text_of(handle:get(STALE)) } } }
  end
  for key, value in handle:pairs(STALE) do
    searched = searched + 1
    if #rows == texts.ROWS or searched > SEARCHED_MAX then
      return { rows = rows, note = ("Of the first %d entries; holt get and holt export show all."):format(searched - 1) }
    end
    local searched_part = key
    if handle.kind == "queue" then
      searched_part = value
    end
    if word == "" or contains(searched_part, word) then
      rows[#rows + 1] = { text_of(key), text_of(value) }
    end
  end
  return { rows = rows }
end

-- A row for each subscription of an emitter: its event, its node and its metadata.
---@param emitter holt.SharedEmitter
---@param word string It is searched in the names of events and nodes.
---@return table
local function subscription_rows(emitter, word)
  local rows = json.array()
  local searched = 0
  for event, node, meta in emitter.subscriptions:pairs(STALE) do
    searched = searched + 1
    if #rows == texts.ROWS or searched > SEARCHED_MAX then
      return { rows = rows, note = ("Of the first %d subscriptions; holt emitter subscribers shows all."):format(searched - 1) }
    elseif event:find(word, 1, true) or node:find(word, 1, true) then
      local has_meta = meta ~= nil and meta ~= json.null
      rows[#rows + 1] = { texts.cut(event, texts.CELL), texts.cut(node, texts.CELL), has_meta and text_of(meta) or json.null }
    end
  end
  return { rows = rows }
end

-- Only the dashboard offers this operation. It reads the member's local state, so it works without a quorum.
local LOOK = api.define("dashboard_object", {
  rights = { name = "read" },
  audit = "never",
  summary = "Show some entries of an object.",
  request = schema.object({ name = schema.text(""), find = schema.text(""), after = schema.text(""), open = schema.text(""),
    stale = schema.STALE }, "name"),
  answer = {},
  run = function(call, request)
    if not call:is_at_member() then
      return { rows = json.array(), note = "A client holds no objects; the dashboard of a member shows them." }
    end
    local word = request.find or ""
    local about = registry.describe(call.node, request.name)
    local page
    if about and about.kind == "emitter" then
      page = subscription_rows(call:find(request, { kinds = { "emitter" }, any_codec = true }), word)
      page.kind = "emitter"
      return page
    end
    local handle = call:find(request, { kinds = { "map", "queue", "record", "counter" } })
    if handle.kind ~= "map" then
      page = rows_of(handle, word)
    elseif request.open then
      page = opened_value(handle, request.open)
    else
      page = map_page(handle, word, request.after)
    end
    page.kind = handle.kind
    if handle.kind == "queue" then
      page.jobs = jsonable.value((core.object_jobs(handle[1])))
    end
    return page
  end,
})

---@param visit holt.Visit
---@return table
return function(visit)
  local query = visit.query
  return visit.ask(LOOK, { name = query.name, find = query.find, after = query.after, open = query.open, stale = true })
end
