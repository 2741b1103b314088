-- The pages that compare holt with other systems name only functions and commands that exist.
local annotations = require("scripts.manual.annotations")
local file = require("holt.file")

-- The class behind each variable of the pages. The calls of other systems have a dot, and holt's methods a colon.
local CLASSES = {
  err = "holt.Error", events = "holt.NodeEvents", job = "holt.Job", lock = "holt.Lock", log = "holt.Log", map = "holt.Map",
  node = "holt.Node", object = "holt.Container", peer = "holt.Peer", queue = "holt.Queue", t = "holt.Txn", w = "holt.Run",
  workers = "holt.Workers", workflow = "holt.Workflow",
}

local declared, parents = {}, {}
for _, types in ipairs((annotations.read_folder("lua/holt/types"))) do
  for _, item in ipairs(types.items) do
    if item.kind == "function" and item.class then
      declared[item.class .. ":" .. item.name] = true
    elseif item.kind == "class" then
      parents[item.name] = parents[item.name] or {}
      table.move(item.parents, 1, #item.parents, #parents[item.name] + 1, parents[item.name])
      for _, field in ipairs(item.fields) do
        if field.type:find("^%(?fun%(") then
          declared[item.name .. ":" .. field.name] = true
        end
      end
    end
  end
end

local function has_method(class, name)
  for _, parent in ipairs(parents[class] or {}) do
    if has_method(parent, name) then
      return true
    end
  end
  return declared[class .. ":" .. name] == true
end

for _, page in ipairs {
  "internals/coming-from", "start/coming-from-bullmq", "start/coming-from-temporal", "start/coming-from-nats", "start/coming-from-etcd",
} do
  local path = ("docs/%s.md"):format(page)

  describe(path, function()
    local text = assert(file.read(path))

    it("names only methods that lua/holt/types declares", function()
      local count = 0
      for variable, name in text:gmatch("[`.](%l+):([%l_]+)") do
        local class = assert(CLASSES[variable], "the variable " .. variable .. " needs an entry in CLASSES")
        assert.is_true(has_method(class, name), ("%s has no method %s"):format(class, name))
        count = count + 1
      end
      assert.is_true(count > 10)
    end)

    it("names only commands that the reference has", function()
      local commands = assert(file.read("docs/reference/command-line.md"))
      for command in text:gmatch("`(holt %l+)") do
        assert.matches("\n## " .. command .. "%s", commands)
      end
    end)
  end)
end
