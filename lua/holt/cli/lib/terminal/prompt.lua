--- A prompt for Lua at a terminal: keys, history, lines until a chunk is whole, pasted text, and output above the line that is typed.
-- What a chunk does is its owner's business: `holt repl` and `holt journal`.
-- @module holt.cli.lib.terminal.prompt
local core = require("holt.core")
local term = require("holt.cli.lib.term")

local M = {}

local KILL_LINE = "\21" -- Ctrl-U
local PASTE, PASTE_END = "\27[200~", "\27[201~" -- what a terminal puts around pasted text, once it is asked to
local ASK_FOR_PASTES, NO_PASTES = "\27[?2004h", "\27[?2004l"

---@class holt.PromptOptions
---@field prompt string
---@field more string Before the further lines of a chunk.
---@field history? string The file that keeps it.
---@field run fun(text: string) A whole chunk was typed. It may wait.
---@field interrupt? fun(): boolean Ctrl-C: true when it ended something.
---@field leave fun() Ctrl-C on an empty line.
---@field complete? fun(line: string): string[], integer? Words for the text before the cursor, and how much of it they replace.
---@field has_pastes? boolean A pasted text of several lines is one chunk.

---@class holt.Prompt
---@field private edit table
---@field private begun string|nil The first lines of a chunk.
---@field private is_running boolean
local Prompt = {}
Prompt.__index = Prompt

--- Chunks --------------------------------------------------------------------------------------------------------------

---Whether the text is a beginning that the next line may finish.
---@param text string
---@return boolean
function M.is_unfinished(text)
  local expression = text:match("^%s*=(.*)$")
  local value, problem = load("return " .. (expression or text), "=prompt")
  local chunk, other_problem = load(text, "=prompt")
  if value or chunk then
    return false
  end
  local problems = problem .. other_problem
  return problems:find("near <eof>", 1, true) ~= nil and not problems:find("unfinished string", 1, true)
end

-- One line: run, or kept until another one finishes it.
local function take_line(self, line)
  local text = self.begun and (self.begun .. "\n" .. line) or line
  if self.is_pasting then
    self.begun = text
  elseif not text:find("%S") then
    self.begun = nil
  elseif M.is_unfinished(text) then
    self.begun = text
  else
    self.begun = nil
    self.options.run(text)
  end
end

--- Output --------------------------------------------------------------------------------------------------------------

---Print lines above the one that is typed.
---@param text string
function Prompt:say(text)
  self:wipe()
  self.edit:hide()
  io.stdout:write(term.safe(1, text), "\n")
  io.stdout:flush()
  if not self.is_running then
    self.edit:show()
  end
end

---Show a word on a line of its own, until something else is printed.
---@param text string
function Prompt:note(text)
  if self.is_running then
    io.stdout:write("\r", text, "\27[K")
    io.stdout:flush()
    self.has_note = true
  end
end

---Take the word of `note` away.
function Prompt:wipe()
  if self.has_note then
    io.stdout:write("\r\27[K")
    self.has_note = false
  end
end

---What Tab knows, where `complete` does not say it.
---@param list string[]
function Prompt:words(list)
  self.edit:words(list)
end

---Another prompt.
---@param text string
function Prompt:rename(text)
  self.options.prompt = text
  if not self.is_running and not self.begun then
    self.edit:hide()
    self.edit:show(text)
  end
end

---From `run`: this line was the last; run() returns.
function Prompt:leave()
  self.is_leaving = true
end

---Columns of the terminal.
---@return integer
function Prompt:columns()
  return self.edit:columns()
end

--- Keys ----------------------------------------------------------------------------------------------------------------

-- Give keys to the line; whole lines are dealt with. False at the end of the input.
local function feed(self, bytes)
  local line = self.edit:feed(bytes)
  while line do
    self.is_running = true
    take_line(self, line)
    self.is_running = false
    self:wipe()
    if self.is_leaving then
      return false
    end
    self.edit:show(self.begun and self.options.more or self.options.prompt)
    line = self.edit:feed("")
  end
  return line
end

-- Keys that were typed: Tab asks for words first.
local function type_keys(self, keys)
  if not self.options.complete then
    return feed(self, keys)
  end
  for before, tab in keys:gmatch("([^\t]*)(\t?)") do
    if feed(self, before) == false then
      return false
    elseif tab ~= "" then
      self.edit:words(self.options.complete(self.edit:before() or ""))
      feed(self, tab)
    end
  end
end

-- The lines that were pasted: one chunk if they make one, else a chunk a line.
local function run_pasted(self)
  local text = self.begun
  if M.is_unfinished(text) then
    return
  end
  self.begun = nil
  self.edit:hide()
  self.is_running = true
  if load(text, "=prompt") or load("return " .. text, "=prompt") then
    self.options.run(text)
  else
    for line in (text .. "\n"):gmatch("([^\n]*)\n") do
      take_line(self, line)
    end
  end
  self.is_running = false
  self:wipe()
  self.edit:show(self.begun and self.options.more or self.options.prompt)
end

-- Text that was pasted: no key of it is a command. Its lines are gathered until its end.
local function paste(self, text, is_end)
  self.is_pasting = true
  feed(self, (text:gsub("\r\n", "\r"):gsub("\n", "\r"):gsub("[%c]", function(c)
    return c == "\r" and c or c == "\t" and "  " or ""
  end)))
  if is_end then
    self.is_pasting = false
    if self.begun and self.edit:is_empty() then
      run_pasted(self)
    end
  end
end

-- How much of the end of a text may be the beginning of a mark.
local function held_back(text, mark)
  for length = math.min(#mark - 1, #text), 2, -1 do
    if text:sub(-length) == mark:sub(1, length) then
      return length
    end
  end
  return 0
end

-- Split into what was typed and what was pasted.
local function take_bytes(self, bytes)
  local text = self.rest .. bytes
  self.rest = ""
  while text ~= "" do
    local mark = self.is_in_paste and PASTE_END or PASTE
    local from, to = text:find(mark, 1, true)
    local piece = from and text:sub(1, from - 1) or text
    if not from then
      local length = held_back(text, mark)
      self.rest = text:sub(#text - length + 1)
      piece = text:sub(1, #text - length)
    end
    local use = self.is_in_paste and paste or type_keys
    if use(self, piece, from ~= nil) == false then
      return false
    elseif not from then
      return
    end
    self.is_in_paste = not self.is_in_paste
    text = text:sub(to + 1)
  end
end

---Ctrl-C ends what runs; else it drops what is typed; on an empty line it leaves.
function Prompt:interrupt()
  if self.options.interrupt and self.options.interrupt() then
    return
  elseif self.begun or not self.edit:is_empty() then
    self.begun = nil
    self.edit:feed(KILL_LINE)
    self.edit:hide()
    io.stdout:write("^C\n")
    self.edit:show(self.options.prompt)
  else
    self.options.leave()
  end
end

---Deal with keys until the end of the input, or until close().
function Prompt:run()
  local keys = assert(core.stdio(0))
  self.keys = keys
  while not self.is_over do
    local bytes = keys:read()
    local has_ended = not bytes and feed(self, "\4") == false
    if not bytes or has_ended or take_bytes(self, bytes) == false then
      break
    end
  end
  keys:close()
end

---The terminal is as it was; run() returns.
function Prompt:close()
  if self.is_over then
    return
  end
  self.is_over = true
  self:wipe()
  self.edit:close()
  if self.options.has_pastes then
    io.stdout:write(NO_PASTES)
    io.stdout:flush()
  end
  if self.keys then
    self.keys:close()
  end
end

---Take the terminal and draw the prompt.
---@param options holt.PromptOptions
---@return holt.Prompt
function M.new(options)
  local self = setmetatable({ options = options, rest = "", is_running = false }, Prompt)
  if options.has_pastes then
    io.stdout:write(ASK_FOR_PASTES)
    io.stdout:flush()
  end
  self.edit = core.edit_open(options.prompt, options.history)
  core.on_signal("SIGINT", function()
    self:interrupt()
  end, "now")
  core.on_signal("SIGCONT", function()
    self.edit:resume()
  end)
  core.on_signal("SIGWINCH", function()
    self.edit:resize()
  end)
  return self
end

return M
