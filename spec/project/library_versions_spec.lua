-- npm and pip keep an installed library unless the new one has another version.
local holt = require("holt")

describe("the version of holt", function()
  for path, pattern in pairs({ ["node/package.json"] = '\n  "version": "(.-)"', ["python/pyproject.toml"] = '\nversion = "(.-)"' }) do
    it("is also that of examples/languages/" .. path, function()
      local text = assert(holt.file.read("examples/languages/" .. path))
      assert.equal(holt.version, text:match(pattern))
    end)
  end
end)

-- npm installs from a git URL only what the root of the repository describes. With a script or a dependency, it would build there first.
describe("package.json at the root", function()
  it("is the manifest of the library for Node, with its version and with paths into its folder", function()
    local text = assert(holt.file.read("examples/languages/node/package.json"))
    local wanted = holt.json.decode((text:gsub('"%./holt%.', '"./examples/languages/node/holt.')))
    wanted.files = { "examples/languages/node/" .. wanted.files[1] }
    wanted.type = nil -- It would apply to every .js file of the repository.
    assert.same(wanted, holt.json.decode(assert(holt.file.read("package.json"))))
  end)
end)
