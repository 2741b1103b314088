local annotations = require("scripts.manual.annotations")
local config = require("holt.node.config")
local core = require("holt.core")
local explain = require("holt.cli.explain")
local markdown = require("scripts.manual.markdown")
local pages = require("scripts.manual.pages")

local texts, problems = pages.all()

local function read(path)
  local file <close> = io.open(path)
  return file and file:read("a")
end

describe("the sources that derive from the lists of fields", function()
  it("are what their command makes of the lists", function()
    for path, text in pairs(require("scripts.manual.fields").all()) do
      assert(read(path) == text, ("%s is out of date; renew it with: %s"):format(path, pages.COMMAND))
    end
  end)
end)

describe("docs/reference", function()
  it("is what its command makes of the sources", function()
    assert.same({}, problems)
    for name, text in pairs(texts) do
      local path = pages.path(name)
      assert(read(path) == text, ("%s is out of date; renew it with: %s"):format(path, pages.COMMAND))
    end
  end)

  it("keeps the paragraphs and lists of a description", function()
    local source = "---One\n---line.\n---\n--- - An\n---   item.\n--- - Another.\nfunction a.b() end"
    assert.equal("One line.\n\n- An item.\n- Another.", annotations.read(source, "a.lua")[1].description)
  end)

  it("links to a section by its heading", function()
    assert.equal("See [Hot reload](../run/reload.md#hot-reload).", markdown.text("See docs/run/reload.md#hot-reload."))
  end)

  it("only links to a section that a description sums up for editors", function()
    local description = "Reload. See docs/run/reload.md#hot-reload: It runs again.\n\nMore."
    assert.equal("Reload. See [Hot reload](../run/reload.md#hot-reload).\n\nMore.", markdown.text(description))
  end)

  it("has the flags that verbs share once, and a link to them at each verb that takes them", function()
    local page = texts["command-line.md"]
    assert.equal(1, select(2, page:gsub("connect to a member at host:port", "")))
    assert.matches("(#flags-to-connect-to-a-member)", page:match("## holt push .-\n(.-)\n## "), 1, true)
    assert.not_matches("(#flags-to-connect-to-a-member)", page:match("## holt backup .-\n(.-)\n## "), 1, true)
    assert.matches("[`--node`, `--control`, `--cluster`](#flags-to-select-a-node)", page:match("## holt repl .-\n(.-)\n## "), 1, true)
  end)

  it("names the flags of all verbs of holt queue once, at that word", function()
    local page = texts["command-line.md"]
    assert.matches("(#flags-to-connect-to-a-member)", page:match("## holt queue COMMAND.-\n(.-)\n## "), 1, true)
    assert.matches("\nTakes [`--local`](#flags-for-values).", page:match("## holt queue peek .-\n(.-)\n## "), 1, true)
  end)

  it("links to the remote flags from a verb that has them all, and not to those of a member", function()
    local section = texts["command-line.md"]:match("## holt top .-\n(.-)\n## ")
    assert.matches("[remote flags](#flags-to-reach-a-remote-node)", section, 1, true)
    assert.not_matches("(#flags-to-connect-to-a-member)", section, 1, true)
  end)

  it("names each flag of holt run, also those that the page of settings describes", function()
    local section = texts["command-line.md"]:match("## holt run\n(.-)\n## ")
    for _, flag in ipairs(require("holt.cli.run").flags) do
      assert.is_truthy(flag.is_hidden or section:find("`%-%-" .. flag[1]:gsub("%-", "%%-") .. "[` ]"), flag[1])
    end
  end)

  it("names each field under its class", function()
    local sections = {}
    for name, text in pairs(texts) do
      for heading, start in text:gmatch("\n## ([^\n]+)()") do
        if name ~= "api-operations.md" then -- Its section "Fleet" is not that of the class.
          sections[heading] = sections[heading] or text:sub(start, (text:find("\n## ", start, true)))
        end
      end
    end
    local count = 0
    for _, file in ipairs((annotations.read_folder("lua/holt/types"))) do
      for _, class in ipairs(file.is_core and {} or file.items) do
        for _, field in ipairs(class.kind == "class" and class.name ~= "holt.NodeOptions" and class.fields or {}) do
          local section = sections[class.name:gsub("^holt%.", "")]
          assert.matches("`" .. field.name .. "`", section, 1, true)
          count = count + 1
        end
      end
    end
    assert.is_true(count > 500)
  end)

  it("lists the fields of an object that several operations of the API share once", function()
    local page = texts["api-operations.md"]
    for _, field in ipairs({ "`origin_number?`", "`concurrency?`", "`idle_workers?`", "`copy_age?`" }) do
      local _, count = page:gsub(field:gsub("%?", "%%?"), "")
      assert.equal(1, count, field)
    end
    assert.matches("`jobs` (a list of [Job](#job))", page, 1, true)
  end)

  it("has each error code with what to do", function()
    for _, item in ipairs(core.error_list()) do
      assert.is_truthy(explain.ways[item[1]], item[1] .. " has no entry in WAY_OUT of lua/holt/util/advice.lua")
      assert.is_truthy(texts["errors.md"]:find("\n- `" .. item[1] .. "` (", 1, true), item[1])
    end
    for code in pairs(explain.ways) do
      assert.is_truthy(texts["errors.md"]:find("\n- `" .. code .. "` (", 1, true), code .. " is explained, and does not exist")
    end
  end)

  it("has each option with what it does", function()
    for name, rule in pairs(config.rules) do
      if rule.only == nil then
        local rest = texts["settings.md"]:match("\n%- `" .. name .. "`([^\n]*)"):gsub("^ %b()", "")
        assert.is_truthy(rest:find("^: %S"), name .. " has no description in lua/holt/types/node.lua")
      end
    end
  end)

  it("has each environment variable with what it does", function()
    local rows = texts["settings.md"]:match("\n## Environment variables\n(.+)$")
    for name, words in rows:gmatch("\n%- `([%u_]+)`:([^\n]*)") do
      assert.is_truthy(words:find("%w"), name .. " has no entry in VARIABLES of scripts/manual/pages.lua")
    end
    assert.is_truthy(rows:find("`XDG_RUNTIME_DIR`", 1, true))
  end)

  it("has each request of the control socket with what it does", function()
    local count = 0
    for _, requests in ipairs({ pages.requests("lua/holt/control/init.lua", "operations"), pages.methods() }) do
      for _, request in ipairs(requests) do
        assert.is_truthy(request.description, request.name .. " has no description")
        count = count + 1
      end
    end
    assert.is_true(count >= 20)
  end)

  it("names each method of the control socket, also those that the page of the API describes", function()
    for method in pairs(require("holt.api").by_method) do
      assert.matches("`" .. method .. "`", texts["control-socket.md"], 1, true)
    end
  end)

  it("names each rule for Prometheus", function()
    for _, rule in ipairs(require("scripts.manual.monitoring").rules()) do
      assert.matches("`" .. rule.name .. "`", texts["alerts.md"], 1, true)
    end
  end)

  it("has no generated page that its command does not make", function()
    local manual = require("spec.helper.pages")
    for _, path in ipairs(manual.all()) do
      local name = path:match("[^/]+$")
      assert.equal(texts[name] ~= nil and pages.path(name) == path, manual.is_generated(path), path)
    end
  end)
end)
