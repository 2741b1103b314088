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
