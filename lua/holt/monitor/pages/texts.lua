--- Users' values as short UTF-8 texts for the dashboard, and the links that open a run or a job.
-- @module holt.monitor.pages.texts
local json_reader = require("holt.util.json_reader")
local jsonable = require("holt.util.jsonable")
local show = require("holt.util.show")
local syntax = require("holt.http.syntax")

local M = {}

---The most bytes of a text: in a narrow column, in a cell, and in the details of one job or run.
M.BRIEF, M.CELL, M.LONG = 80, 500, 8000

---The most rows of a list.
M.ROWS = 50

---Runs an operation of the API with the rights of the visitor. Raises error tables.
---@alias holt.AskOperation fun(operation: holt.api.Operation, request: table): any

---@class holt.Visit One request for a page of the dashboard.
---@field node holt.Node
---@field query table<string, string> Without the fields that are empty.
---@field rules holt.Rules
---@field ask holt.AskOperation
---@field has_actions? boolean

---@param text string
---@param most integer Bytes.
---@return string
function M.cut(text, most)
  return show.utf8(#text > most and show.cut(text, most) .. "…" or text)
end

---A field of an answer of the API that holds bytes.
---@param value string|{ text: string }|nil
---@param most? integer Default: `CELL`.
---@return string|nil
function M.text(value, most)
  if type(value) == "table" then
    value = value.text
  end
  return value and M.cut(value, most or M.CELL)
end

---A field of an answer of the API that holds any value, in JSON.
---@param value any
---@param most integer
---@return string|nil
function M.json(value, most)
  if value == nil then
    return nil
  end
  return M.text(jsonable.encode(value), most)
end

---The keys of a map that the text of a search field can name. The first is the value that the text spells, if any, such as `42`, `"42"`,
---`true`, `{ "hall", 2 }` or a table in JSON. The last is the text itself.
---@param word string
---@return any[]
function M.keys_named(word)
  if word == "" then
    return {}
  end
  local spelled = tonumber(word)
  if spelled == nil then
    spelled = json_reader.decode(word)
  end
  if spelled == nil then
    spelled = json_reader.decode((word:gsub("^{(.*)}$", "[%1]")))
  end
  if spelled == nil then
    return { word }
  end
  return { spelled, word }
end

---A failing key as the search field takes it: a string stands in quotes.
---@param key string The key as text.
---@param is_string? boolean
---@return string
function M.failing_key(key, is_string)
  return is_string and jsonable.encode(key) or key
end

---The text to search for a failing key. A string keeps its quotes only if it would spell another key without them.
---A long key is cut in a report, and only a search without quotes finds a key by its beginning.
---@param shown string A result of `failing_key`.
---@return string
function M.search_for(shown)
  local key = json_reader.decode(shown)
  if type(key) == "string" and #M.keys_named(key) == 1 then
    return key
  end
  return shown
end

---The bytes of the id of a run, job or step in an answer of the API.
---@param item { id: any, id_exact?: table }
---@return string
function M.id_of(item)
  return item.id_exact and jsonable.from_exact(item.id_exact) or item.id
end

---The query that opens a run. It carries an id of any bytes.
---@param workflow string
---@param id string
---@return string
function M.run_link(workflow, id)
  return ("name=%s&id=%s"):format(syntax.escape(workflow), syntax.escape(id))
end

---The query that opens a job. Several dead letters can have one id, so the link of a letter has its number too.
---@param queue string
---@param id string
---@param number? integer
---@return string
function M.job_link(queue, id, number)
  local link = ("name=%s&job=%s"):format(syntax.escape(queue), syntax.escape(id))
  return number and ("%s&number=%d"):format(link, number) or link
end

return M
