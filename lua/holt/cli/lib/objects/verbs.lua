--- Makes the verb of an operation from its row: usage, arguments, flags and request. A verb adds only its words and its output.
-- It sends `"op": "object"` and the row's method.
-- @module holt.cli.lib.objects.verbs
local api = require("holt.api")
local asking = require("holt.cli.lib.ask")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local options = require("holt.util.options")
local tables = require("holt.util.tables")
local term = require("holt.cli.lib.term")

local M = {}

-- Any other argument is the field of its name.
local FIELDS = { OBJECT = "name", MAP = "name", QUEUE = "name", WORKFLOW = "name", EMITTER = "name", JOURNAL = "name", ID = "job" }
local LOCAL = { "local", help = "read this node's local state, which may be stale, without contacting other nodes" }

---@class holt.VerbText What a verb adds to its row.
---@field summary? string Default: that of the row.
---@field examples? string[][]
---@field flags? holt.Flag[] One with the name of a field fills that field.
---@field like? string It sends the method of this other verb; `usage` then has its own words and arguments.
---@field usage? string
---@field prepare? fun(request: table, values: table, arguments: string[]): string|nil Changes the request; returns a usage error.
---@field show? fun(answer: any, values: table, request: table): integer|nil Default: print the answer as JSON.

---@param usage string
---@return string words
---@return string arguments
local function split(usage)
  return usage:match("^([%l ]-) ?%f[%u%[\0](.*)$")
end

---The operations that have a verb, by its words.
---@type table<string, holt.api.Operation>
M.operations = {}
for _, operation in ipairs(api.list) do
  if operation.verb then
    M.operations[split(operation.verb)] = operation
  end
end

---@param value any
function M.print_json(value)
  term.print(assert(core.json_encode_sorted(value)))
end

---@param operation holt.api.Operation
---@param names string
---@param values table
---@param arguments string[]
---@return table request
local function request_of(operation, names, values, arguments)
  local request, place = { op = "object", method = operation.method, is_local = values["local"] }, 0
  for field in pairs(operation.request.properties) do
    request[field] = values[field]
  end
  for word in names:gmatch("%u+") do
    place = place + 1
    request[FIELDS[word] or word:lower()] = arguments[place]
  end
  request.id64, request.job, request.item = request.job and core.to_base64(request.job), nil, nil -- an id may have any bytes
  return request
end

---A refusal names the first object that the command has touched, and a permission that may not be enough. Name the rule that is.
---@param operation holt.api.Operation
---@param request table
---@param problem string
local function advise_producer(operation, request, problem)
  local is_denied = problem:find("may not %l+ 'workflow%.")
  if is_denied and operation.is_for_producers and operation.rights.workflow then
    term.say("this command needs a certificate with: --allow 'produce workflow.%s.>'", request.name)
  end
end

---@param words string "queue get"
---@param text? holt.VerbText
---@return holt.Verb
function M.new(words, text)
  text = text or {}
  local operation = M.operations[text.like or words]
  local usage, flags = text.usage or operation.verb --[[@as string]], { table.unpack(text.flags or {}) }
  local _, names = split(usage)
  local count, optional = select(2, names:gsub("%u+", "")), select(2, names:gsub("%[", ""))
  flags[#flags + 1] = operation.request.properties.stale and LOCAL
  return {
    name = words,
    usage = ("holt %s [options]"):format(usage),
    summary = text.summary or operation.summary,
    examples = text.examples or { { ("holt %s --node n1"):format(usage), "run the command on the node n1" } },
    flags = asking.remote_flags(table.unpack(flags)),
    arguments = { min = count - optional, max = names:find("...", 1, true) and 1000 or count, names = names },
    run = function(values, arguments)
      values.takes_any_member = not values["local"]
      local request = request_of(operation, names, values, arguments)
      local problem = text.prepare and text.prepare(request, values, arguments)
      if problem then
        term.say("%s", problem)
        return 2
      end
      local right = operation.rights.name or operation.rights.workflow or operation.rights.outbox
      right = right or operation.rights.fleet or operation.rights.places
      local answer, code, failure = asking.ask(values, request, right == "write")
      if answer == nil then
        advise_producer(operation, request, failure or "")
        if operation.request.properties.stale then
          asking.advise_local(values, code)
        end
        return code
      end
      return (text.show or M.print_json)(answer, values, request) or 0
    end,
  }
end

---A node ends a page early when its search for a prefix has passed over many ids. Ask on, until the page is full or the list ends.
---@param page table The first answer. It gets the further items, and the last `has_more` and `cursor`.
---@param field "jobs"|"runs"
---@param values table
---@param request table
---@return integer? exit If the search has failed.
function M.complete_search(page, field, values, request)
  local items, limit = page[field], request.count or defaults.job_page.limit
  while request.prefix and page.has_more and #items < limit do
    local further, exit = asking.ask(values, tables.merged(request, { after = page.cursor, count = limit - #items }))
    if not further then
      return exit
    end
    table.move(further[field], 1, #further[field], #items + 1, items)
    page.has_more, page.cursor = further.has_more, further.cursor
  end
  return nil
end

---Say that a verb has no such inner verb.
---@param name string "queue"
---@param word? string
---@param known string[]
---@return integer exit
function M.refuse(name, word, known)
  local near = word and options.nearest(word, known)
  term.say("%s: %s%s", name, word and ("there is no command '%s'"):format(word) or "which command?",
    near and (", did you mean: holt %s %s"):format(name, near) or (word and ";" or "") .. " there are: " .. table.concat(known, ", "))
  return 2
end

---The output of a verb that prints nothing.
function M.silent() end

return M
