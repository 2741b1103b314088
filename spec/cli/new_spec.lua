-- What `holt new` keeps out of git.
local paths = require("holt.util.paths")
local process = require("holt.process")
local test = require("holt.test")

-- Runs holt in the spec's folder, and returns its output.
local function holt(...)
  local program = test.holt { directory = test.folder(), ... }
  assert.equal(0, (program:wait()), program:output())
  return program:output()
end

local function git(...)
  local result = assert(process.run { "git", "-C", test.folder(), ... })
  assert.equal(0, result.code, result.stderr)
  return result.stdout
end

describe("the .gitignore of holt new", function()
  for _, flags in ipairs({ {}, { "--template", "devices" }, { "--from", "booking" } }) do
    it("hides keys and data, and none of the project's files: holt new . " .. table.concat(flags, " "), function()
      if not os.execute("command -v git >/dev/null") then
        return pending("git is missing")
      end
      holt("new", ".", table.unpack(flags))
      test.write("spec/data/orders.json", "[]")
      git("init")
      local project = git("ls-files", "--others")
      holt("keys", "init")
      for _, path in ipairs({ "n1.keys", "ca/authority.key", "shop.secret", "tokens", "data/n1/lock" }) do
        test.write(path, "private")
      end
      assert.equal(project, git("ls-files", "--others", "--exclude-per-directory=.gitignore"))
    end)
  end

  it("does not replace an existing one, and says what that should ignore", function()
    local path = test.write(".gitignore", "/mine\n")
    assert.matches("%.gitignore already exists, and was not changed; [^\n]*/keys/[^\n]*/data/", holt("new", "."))
    assert.equal("/mine\n", paths.read(path))
    assert.is_true(paths.exists(test.folder() .. "/node.lua"))
  end)
end)
