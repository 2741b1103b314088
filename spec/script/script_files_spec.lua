local files = require("spec.helper.files")
local nodes = require("holt.test")

describe("the files of a script", function()
  local function run(...)
    local program = nodes.holt("run", ...)
    local code = program:wait()
    return code, program:output()
  end

  it("are read as editors save them, and errors keep their lines", function()
    for name, bytes in pairs {
      ["shebang.lua"] = "#!/usr/bin/env -S holt run\nerror('here')\n",
      ["marked.lua"] = "\xEF\xBB\xBF\r\nerror('here')\r\n",
    } do
      local path = nodes.folder() .. "/" .. name
      files.write(path, bytes)
      assert.same({ 1, "holt: the script raised an error: " .. path .. ":2: here" }, { run(path) })
    end
  end)

  it("are refused if they are not UTF-8, and so are their modules", function()
    local path = nodes.write("latin.lua", "print('runs')\n-- gr\xF6\xDFer\n")
    local problem = path .. ": line 2 is not UTF-8 text; convert it with: iconv -f ENCODING -t UTF-8"
    assert.same({ 2, "holt: " .. problem }, { run(path) })
    assert.matches(problem, select(2, run(nodes.write("main.lua", "require('latin')"))), 1, true)
  end)

  it("find modules beside them, also through a link and in folders with spaces and signs", function()
    local home, bin = nodes.folder() .. "/a shop; open?", nodes.folder() .. "/bin"
    assert(os.execute(("mkdir -p '%s/shop' '%s'; ln -s '%s/main.lua' '%s/shop'"):format(home, bin, home, bin)))
    files.write(home .. "/shop/init.lua", "\xEF\xBB\xBFreturn { name = 'shop' }")
    files.write(home .. "/price.lua", "return 7")
    files.write(home .. "/main.lua", "print(require('shop').name, (require('price')))")
    assert.same({ 0, "shop\t7" }, { run(home .. "/main.lua") })
    assert.same({ 0, "shop\t7" }, { run(bin .. "/shop") })
  end)

  it("name the module that is broken", function()
    files.write(nodes.folder() .. "/broken.lua", "return return")
    local _, said = run(nodes.write("main.lua", "require('broken')"))
    assert.matches("error loading module 'broken' from file '[^']+/broken.lua':\n%s+[^\n]+broken.lua:1: ", said)
  end)
end)
