--- The pages of the documentation as programs: their blocks, and a terminal that does what a reader does with them.
--
-- A block says by its language what it is:
--   lua, proto   with a first line "-- NAME.lua", a file to save; "-- NAME.lua: more" belongs to its end. Other Lua is pasted at the
--                prompt of the node n1
--   python, js   a file to save, with a first line "# NAME.py" or "// NAME.mjs"
--   diff         an edit of the file in its first line, "--- NAME.lua": the lines with "+" replace those with "-"
--   sh           commands. `holt run`, `holt up` and `python3 worker.py` go on in a terminal of their own. Of lines like
--                `scripts/test` only the file is looked for: they build what the specs run on
--   text         what the commands before it print, or a program that goes on
--   (none), json no code: the form of something; so are yaml and mermaid. journal_store_spec.lua runs sql, and
--                links_nginx_spec.lua nginx
-- A first line "-- not run: REASON" (in sh "# not run: REASON") tells readers and specs that a block needs what a spec does not have.
-- "The specs do not run the commands of this page: REASON" does that for all commands of a page; their programs are looked for.
local core = require("holt.core")
local holt = require("holt")
local nodes = require("holt.test")
local program = require("holt.test.program")

local M = {}

---All pages of the documentation.
---@return string[]
function M.all()
  local list = {}
  for path in require("holt.test.folder").shell("find docs -name '*.md' | sort"):gmatch("[^\n]+") do
    list[#list + 1] = path
  end
  return list
end

---@class spec.Block
---@field language string
---@field text string
---@field line integer Where its text begins in the page.
---@field reason? string Why it is not run.
---@field file? string The name in its first line, "-- NAME": what a reader saves it as.
---@field is_more? boolean Whether it belongs to the end of that file: "-- NAME: what for".

---The blocks of a page, in order.
---@param path string
---@return spec.Block[]
function M.blocks(path)
  local list, open, number, reason = {}, nil, 0, nil
  for line in io.lines(path) do
    number = number + 1
    local language = line:match("^```(%w*)$")
    reason = reason or line:match("^The specs do not run the commands of this page: (.+)")
    if language and open then
      open.text = table.concat(open, "\n") .. "\n"
      open.reason = open.text:match("^[-#/]+ not run: ([^\n]+)") or open.language == "sh" and reason or nil
      open.file, open.is_more = open.text:match("^[-/]+ ([%w_/]+%.%w+)(:?)")
      open.file = open.file or open.text:match("^# ([%w_]+%.py)\n")
      open.is_more = open.is_more == ":"
      list[#list + 1], open = open, nil
    elseif language then
      open = { language = language, line = number + 1 }
    elseif open then
      open[#open + 1] = line
    end
  end
  assert(not open, path .. ": a block has no end")
  return list
end

---How many blocks of a page say that they are not run.
---@param blocks spec.Block[]
function M.count_not_run(blocks)
  local count = 0
  for _, block in ipairs(blocks) do
    count = count + (block.reason and 1 or 0)
  end
  return count
end

-- --- What a page names -------------------------------------------------------------------------------------------

---@param path string
function M.exists(path)
  local file <close> = io.open(path)
  return file ~= nil
end

---Whether scripts/reference writes a page.
---@param path string
function M.is_generated(path)
  local file <close> = assert(io.open(path))
  return file:read("l"):find("^<!%-%- Made by") ~= nil
end

---The first command of a page that is an indented line and no block.
---@param path string
---@return string?
function M.indented_command(path)
  local before = ""
  for line in io.lines(path) do
    if before == "" and (line:find("^    holt ") or line:find("^    scripts/") or line:find("^    build/")) then
      return line
    end
    before = line
  end
end

---Where the links of a page lead within the checkout: "docs/internals/raft.md#how-a-cluster-begins".
---@param path string
---@return string[]
function M.links(path)
  local file <close> = assert(io.open(path))
  local list = {}
  for link in file:read("a"):gmatch("%]%(([^)%s]+)%)") do
    if not link:find("^%a+:") then
      local target, count = link:find("^#") and path .. link or (path:match("^(.*/)") or "") .. link
      repeat
        target, count = target:gsub("[%w_-]+/%.%./", "", 1)
      until count == 0
      list[#list + 1] = target
    end
  end
  return list
end

---Whether a link leads to a file, and to a heading of it.
---@param link string
function M.leads(link)
  local path, heading = link:match("^([^#]+)#?(.*)$")
  if not M.exists(path) then
    return false
  elseif heading == "" then
    return true
  end
  for line in io.lines(path) do
    local words = line:match("^#+ (.+)")
    if words and words:lower():gsub("[^%w%s_-]", ""):gsub("%s", "-") == heading then
      return true
    end
  end
  return false
end

-- --- A reader at a terminal -------------------------------------------------------------------------------------

---@class spec.Reader
---@field folder string Where the reader works.
---@field base_port integer What port 7001 of the pages is here.
---@field env table<string, string|false>
---@field programs holt.test.Program[] Those that go on until Ctrl-C, each in a terminal of its own.
---@field output string What the last commands have printed.
---@field node string Where Lua is pasted.
---@field prompt? holt.test.Program
---@field pasted? integer How often Lua was pasted.
---@field answers? integer How many answers behind "-->" were compared.
---@field is_exact? boolean Whether they are compared by the rules of EXACT_ANSWERS.
local Reader = {}
Reader.__index = Reader

local PORTS = { 7001, 7002, 7003, 7004, 7005, 7006, 7007, 7008, 7009, 7443, 8080, 8081, 8082, 8083 }

---A reader in a folder, which has `holt` in PATH. Ports 7001 to 7009, 7443 and 8080 to 8083 of the pages are free ones here, and the
---machines 192.0.2.N are 127.0.0.N.
---@param folder string
---@return spec.Reader
function M.reader(folder)
  local executable = assert(core.real_path(nodes.executable))
  return setmetatable({
    folder = folder,
    base_port = nodes.free_ports(#PORTS),
    programs = {},
    output = "",
    node = "n1",
    env = {
      PATH = executable:match("(.+)/") .. ":" .. os.getenv("PATH"),
      XDG_RUNTIME_DIR = nodes.folder(),
      HOME = nodes.folder(),
      HOLT_TEST_MEMORY = false, -- A reader's nodes need their data directories.
    },
  }, Reader)
end

---The text as it is used here.
---@param text string
function Reader:adapt(text)
  local here = {}
  for i, port in ipairs(PORTS) do
    here[tostring(port)] = tostring(self.base_port + i - 1)
  end
  return (text:gsub("%f[%d]192%.0%.2%.", "127.0.0."):gsub("%f[%d]0%.0%.0%.0:", "127.0.0.9:"):gsub("%d+", here))
end

---Save a block under the name that it has.
---@param block spec.Block
function Reader:save(block)
  local folder = (self.folder .. "/" .. block.file):match("^(.*)/")
  assert(os.execute("mkdir -p " .. folder))
  local file <close> = assert(io.open(self.folder .. "/" .. block.file, block.is_more and "a" or "w"))
  file:write(block.is_more and "\n" or "", self:adapt(block.text))
end

---Make the edit that a block of the language diff shows.
---@param block spec.Block
function Reader:edit(block)
  local sides = { ["-"] = "", ["+"] = "" }
  for sign, line in block.text:gsub("^[^\n]*\n", ""):gmatch("([-+])([^\n]*\n)") do
    sides[sign] = sides[sign] .. line
  end
  local path = self.folder .. "/" .. block.file
  local text = assert(holt.file.read(path))
  local from, to = text:find(sides["-"], 1, true)
  assert(from, ("%s lacks these lines:\n%s"):format(block.file, sides["-"]))
  assert(holt.file.write(path, text:sub(1, from - 1) .. sides["+"] .. text:sub(to + 1)))
end

-- Commands that go on until Ctrl-C.
local function is_server(line)
  return line:find("^holt run ") or line:find("^holt up ") or line:find("^python3 worker%.py")
end

-- Press Ctrl-C in all terminals where a program runs.
function Reader:interrupt()
  for _, one in ipairs(self.programs) do
    one.process:kill("INT")
  end
  for _, one in ipairs(self.programs) do
    one:wait()
  end
  self.programs = {}
end

---Whether the node's control socket takes connections. A node may print before it does.
---@param name string
---@return boolean
function Reader:can_reach(name)
  local stream = core.connect(("unix:%s/holt/%s.sock"):format(self.env.XDG_RUNTIME_DIR, name), 5)
  if stream then
    stream:close()
  end
  return stream ~= nil
end

function Reader:launch(line)
  local one = program.start { "bash", "-c", "exec " .. line, directory = self.folder, env = self.env }
  self.programs[#self.programs + 1] = one
  if line:find("^holt up ") then
    one:wait_output("nodes are ready")
  elseif line:find("^holt run ") then
    local name = assert(line:match("%-%-name (%S+)"), "a node of a page has a name: " .. line)
    nodes.wait_until(function()
      assert(one:is_running(), one:output())
      if not self:can_reach(name) then
        return false
      end
      return one:output() ~= "" or self:try("timeout 1 holt status --node " .. name) == 0
    end)
  end
end

---Run commands to their end.
---@param script string
---@return integer code
---@return string output
function Reader:try(script)
  local one = program.start { "bash", "-euc", script, directory = self.folder, env = self.env }
  return one:wait(), one:output()
end

---Type a block of commands. One that goes on until Ctrl-C gets a terminal of its own.
---@param text string
function Reader:type(text)
  self.output = ""
  local pending = {}
  local function flush()
    if #pending > 0 then
      local script = table.concat(pending, "\n")
      local code, output = self:try(script)
      self.output, pending = self.output .. output, {}
      assert(code == 0, ("exit code %s of:\n%s\n%s"):format(code, script, output))
    end
  end
  for line in self:adapt(text):gmatch("[^\n]+") do
    if is_server(line) then
      flush()
      self:launch(line)
    elseif line:find("^scripts/") then
      assert(os.execute("test -x " .. line:match("^%S+")), line)
    elseif line:find("^cd ") then
      flush()
      self.folder = self.folder .. "/" .. line:sub(4)
    else
      pending[#pending + 1] = line
    end
  end
  flush()
end

-- Where a line of a page stands in an output; "…" stands for anything within a line.
local function find(output, line, from)
  local pattern = line:gsub("%p", "%%%0"):gsub("…", "[^\n]*")
  return output:find(pattern, from)
end

---Wait until the lines of a block have been printed: by the last commands in this order, or by a program that goes on.
---@param text string
function Reader:expect(text)
  local from = 1
  for line in self:adapt(text):gmatch("[^\n]+") do
    local _, to = find(self.output, line, from)
    if to then
      from = to + 1
    else
      assert(#self.programs > 0, ("'%s' is not in:\n%s"):format(line, self.output))
      nodes.wait_until(function()
        for _, one in ipairs(self.programs) do
          if find(one:output(), line) then
            return true
          end
        end
      end, nil, function()
        return ("nothing has printed '%s'; the last commands gave:\n%s"):format(line, self.output)
      end)
    end
  end
end

---Type a line at the prompt of the node, without a look at what comes.
---@param line string
function Reader:type_at_prompt(line)
  if not self.prompt then
    self.prompt = program.start { "holt", "repl", self.node, directory = self.folder, env = self.env, input = true }
  end
  self.prompt:write(line .. "\n")
end

---Wait until the prompt has printed a line; spaces and tabs are alike.
---@param line string
function Reader:expect_at_prompt(line)
  local wanted = line:gsub("%s+", " ")
  nodes.wait_until(function()
    if not self.prompt:is_running() then
      self.prompt:wait()
      error(self.prompt:output(), 0)
    end
    return self.prompt:output():gsub("[ \t]+", " "):find(wanted, 1, true)
  end, nil, function()
    return ("the prompt has not printed '%s' but:\n%s"):format(line, self.prompt:output())
  end)
end

-- Runs at the prompt: raises if the values of an expression are not those that the page names behind "-->". A name stands for anything, and
-- words after three spaces, a comma or ";" are for readers.
local ANSWERS = [[
function answers(named, ...)
  local function is_like(wanted, found)
    if type(wanted) ~= "table" or type(found) ~= "table" then
      return wanted == nil or wanted == found
    end
    for key, value in pairs(wanted) do
      if not is_like(value, found[key]) then return false end
    end
    for key in pairs(found) do
      if wanted[key] == nil then return false end
    end
    return true
  end
  local text = named:gsub("   .*", ""):gsub(";.*", ""):gsub(" | [^,]*", "")
  local chunk = load("return " .. text, "=answer", "t", {})
  while not chunk and text:find(",") do
    text = text:gsub(",[^,]*$", "")
    chunk = load("return " .. text, "=answer", "t", {})
  end
  local wanted = table.pack((chunk or load("return nil"))())
  for i = 1, wanted.n do
    if not is_like(wanted[i], (select(i, ...))) then
      error(("the page says %s, the answer is %s"):format(named, tostring((select(i, ...)))), 0)
    end
  end
end
]]

-- A stricter form of ANSWERS. All text before three spaces must be Lua values, `nil` stands only for nil, `err "code"` for an error with
-- that code, and another name for any value but nil. A second result must be named too, so that a page cannot hide an error.
local EXACT_ANSWERS = [[
function answers(named, ...)
  local checks = {
    err = function(code)
      return function(found) return type(found) == "table" and found.code == code end
    end,
  }
  local function is_present(found) return found ~= nil end
  setmetatable(checks, { __index = function() return is_present end })
  local function is_like(wanted, found)
    if type(wanted) == "function" then return wanted(found) end
    if type(wanted) ~= "table" or type(found) ~= "table" then return wanted == found end
    for key, value in pairs(wanted) do
      if not is_like(value, found[key]) then return false end
    end
    for key in pairs(found) do
      if wanted[key] == nil then return false end
    end
    return true
  end
  local wanted = table.pack(assert(load("return " .. named:gsub("   .*", ""), "=answer", "t", checks))())
  for i = 1, math.max(wanted.n, 2) do
    local found = (select(i, ...))
    if not is_like(wanted[i], found) then
      error(("the page says %s, result %d is %s"):format(named, i, tostring(found)), 0)
    end
  end
end
]]

-- Lua of a page with a check in place of each "-->".
local function with_answers(text)
  local lines, count = {}, 0
  for line in text:gmatch("([^\n]*)\n") do
    local expression, named = line:match("^(.-)%s+%-%->%s(.+)$")
    if expression then
      line, count = ("answers(%q, %s)"):format(named, expression), count + 1
    end
    lines[#lines + 1] = line
  end
  return table.concat(lines, "\n") .. "\n", count
end

---Paste Lua at the prompt of the node, and wait until it has run; locals stay until another node is asked.
---@param text string
function Reader:paste(text)
  local count
  text, count = with_answers(text)
  if count > 0 then
    text = (self.is_exact and EXACT_ANSWERS or ANSWERS) .. text
    self.answers = (self.answers or 0) + count
  end
  self.pasted = (self.pasted or 0) + 1
  self:type_at_prompt(self:adapt(text) .. ("print('pasted', %d)"):format(self.pasted))
  self:expect_at_prompt("pasted " .. self.pasted)
end

-- What a reader does with a block. `holt up` takes the terminal of the one before.
local function use(self, block)
  if block.language == "diff" then
    self:edit(block)
  elseif block.file then
    self:save(block)
  elseif block.language == "text" then
    self:expect(block.text)
  elseif block.language == "lua" then
    self:paste(block.text)
  elseif block.language == "sh" then
    if block.text:find("^holt up ") then
      self:interrupt()
    end
    local node = block.text:match("^holt repl (%S+)\n$")
    if node then -- the next block is pasted there
      self.node, self.prompt = node, nil
    else
      self:type(block.text)
    end
  elseif not ({ [""] = true, json = true, yaml = true, mermaid = true, sql = true, nginx = true })[block.language] then
    error("nothing runs the language " .. block.language)
  end
end

---Do what a page says, block by block.
---@param blocks spec.Block[]
---@param before? fun(block: spec.Block) Called before each block that is run: what the words between the blocks say.
function Reader:follow(blocks, before)
  for _, block in ipairs(blocks) do
    if not block.reason then
      if before then
        before(block)
      end
      local ok, problem = pcall(use, self, block)
      if not ok then
        error(("line %d: %s"):format(block.line, holt.errors.text(problem)), 0)
      end
    end
  end
end

return M
