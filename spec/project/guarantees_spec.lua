--- Each paragraph and item of docs/reference/guarantees.md names its specs in a comment: <!-- FILE: words of a spec's name; FILE -->.
-- Behind workflow_generated_spec stand promises of its model instead.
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

local function are_promises(words)
  local model = read("spec/workflow/generated/model.lua") .. read("spec/workflow/generated/scenario.lua")
  for promise in words:gmatch("%a+") do
    if not model:find('"' .. promise .. '"', 1, true) then
      return false
    end
  end
  return true
end

local function exists(reference)
  local name, words = reference:match("[%w_]+"), reference:match(": (.*%S)") or ""
  if not paths[name] then
    return false
  elseif name == "workflow_generated_spec" then
    return are_promises(words)
  elseif name:find("^test_") then
    words = words:gsub(" ", "_")
  end
  return read(paths[name]):find(words, 1, true) ~= nil
end

describe("docs/reference/guarantees.md", function()
  it("names a spec beside each statement", function()
    local bare, count = {}, 0
    local spaced = page:gsub("\n%- ", "\n%0"):gsub("\n%d%. ", "\n%0") .. "\n"
    for block in spaced:gmatch("(%S.-)\n\n") do
      local is_heading = block:find("^#") or block:find("^%*%*[^*]+%*%*$")
      local is_overview = block:find("^|") or block:find(":$")
      if block:find("<!%-%- %a") then
        count = count + 1
      elseif not is_heading and not is_overview then
        bare[#bare + 1] = block
      end
    end
    assert.same({}, bare)
    assert.is_true(count > 50)
  end)

  it("names only specs that exist", function()
    assert.is_false(exists("no_such_spec"))
    assert.is_false(exists("call_spec: no such words"))
    local missing = {}
    for comment in page:gmatch("<!%-%-(.-)%-%->") do
      for reference in comment:gmatch("[^;]+") do
        if not exists(reference) then
          missing[#missing + 1] = reference
        end
      end
    end
    assert.same({}, missing)
  end)
end)
