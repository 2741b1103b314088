-- Each sentence of docs/reference/guarantees.md has its own line, which ends with its cases:
-- <!-- FILE: words of a case's name; FILE: words -->. Behind a spec of MODELS stand promises of its model instead.
-- A sentence that promises nothing ends with <!-- link --> or <!-- definition -->. The tables only sum up the sentences.
local shell = require("holt.test.folder").shell

local function read(path)
  local file <close> = assert(io.open(path))
  return file:read("a")
end

local page = read("docs/reference/guarantees.md")

local paths = {}
for path in shell("find spec -name '*_spec.lua' -o -name 'test_*.c'"):gmatch("[^\n]+") do
  paths[path:match("([^/]+)%.%a+$")] = path
end

local MODELS = { workflow_generated_spec = "spec/workflow/generated/", workflow_ledger_spec = "spec/workflow/generated/ledger/" }

local function are_promises(folder, words)
  local model = read(folder .. "model.lua") .. read(folder .. "scenario.lua")
  for promise in words:gmatch("%a+") do
    if not model:find('"' .. promise .. '"', 1, true) then
      return false
    end
  end
  return true
end

-- The functions with which spec files declare a case.
local DECLARES_CASE = { it = true, sim = true, scenario = true, story = true, fleet = true, chain = true, previous = true }

local function case_names(path)
  local source, names = read(path), {}
  for name in source:gmatch("\nstatic void ([%w_]+)%(void %*%*") do
    names[#names + 1] = name:gsub("_", " ")
  end
  for callee, name in source:gmatch('\n *([%a.]+)%(+"([^"\n]+)"') do
    if DECLARES_CASE[callee:match("%a+$")] then
      names[#names + 1] = name
    end
  end
  return table.concat(names, "\n")
end

local function exists(reference)
  local name, words = reference:match("^ ?([%w_]+): (.*%S)")
  if not paths[name] then
    return false
  elseif MODELS[name] then
    return are_promises(MODELS[name], words)
  end
  return case_names(paths[name]):find(words, 1, true) ~= nil
end

local function fault_of(line)
  local text, comment = line:match("^ *(%S.-) <!%-%- (.-) %-%->$")
  if not text then
    return "no sentence with a comment"
  end
  local sentence = text:gsub("^%d+%. ", ""):gsub("^%- %*%*.-%*%* ", ""):gsub("`.-`", "code")
  if sentence:find("[.?!][)*]* ") or not sentence:find("[.:;]$") then
    return "not one sentence"
  elseif comment == "definition" then
    return nil
  elseif comment == "link" and sentence:find("^%b[]%(") then
    return nil
  end
  for reference in (comment .. ";"):gmatch("(.-);") do
    if not exists(reference) then
      return "no such case"
    end
  end
end

describe("docs/reference/guarantees.md", function()
  it("names a case that exists beside each sentence", function()
    local faults, count = {}, 0
    for line in page:gmatch("[^\n]+") do
      local is_heading = line:find("^#") or line:find("^%*%*[^*]+%*%*$")
      if not is_heading and not line:find("^|") then
        faults[line] = fault_of(line)
        count = count + 1
      end
    end
    assert.same({}, faults)
    assert.is_true(count > 150)
  end)

  it("would fail with a bare sentence, a shared comment, or words that name no case", function()
    for line, fault in pairs({
      ["It holds."] = "no sentence with a comment",
      ["  <!-- call_spec: right after connect -->"] = "no sentence with a comment",
      ["It holds. So does this. <!-- call_spec: right after connect -->"] = "not one sentence",
      ["It holds. <!-- no_such_spec: right after connect -->"] = "no such case",
      ["It holds. <!-- call_spec -->"] = "no such case",
      ["It holds. <!-- call_spec: assert.equal -->"] = "no such case",
      ["It holds. <!-- link -->"] = "no such case",
    }) do
      assert.equal(fault, fault_of(line), line)
    end
  end)

  it("has no link into the pages for contributors", function()
    assert.not_matches("internals/", page)
  end)
end)
