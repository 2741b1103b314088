-- A client from the node's OpenAPI document: openapi-typescript makes its types, tsc checks it, and it runs against three members.
-- Tags: tool http
local files = require("spec.helper.files")
local holt = require("holt")
local languages = require("spec.helper.languages")
local program = require("holt.test.program")
local test = require("holt.test")

local TOOLS = "build/tools/generated/node_modules"
local TOKEN = "generated-0123456789abcdef"
local MEMBER = [[
  node = require("holt").node { cluster = { members = 3 } }
  web = node:http { listen = "127.0.0.1:0", api_tokens = arg[1] }
]]
local RUN = [[
  set -e
  cp spec/http/generated/{client.ts,package.json} "$1"
  ln -s "$PWD/$2" "$1/node_modules"
  cd "$1"
  node_modules/.bin/openapi-typescript openapi.json --output api.ts >&2 # The flag --skipLibCheck would skip an api.d.ts.
  node_modules/.bin/tsc --strict --skipLibCheck --module nodenext --target es2022 --lib es2022,dom client.ts >&2
  node client.js "${@:3}" >answers.json
]]

describe("a client that is generated from the OpenAPI document", function()
  it("compiles, and uses maps, jobs and locks, and understands errors", function()
    if not os.execute("test -x " .. TOOLS .. "/.bin/tsc") then
      return pending("the generator is not installed: scripts/setup --npm spec/http/generated")
    end
    local rules = "allow write conf; allow read conf; allow write mail; allow lock door"
    local nodes = test.up({ script = test.write("member.lua", MEMBER), nodes = require("holt.topology").mesh { "a", "b", "c" } },
      { args = { test.write("tokens", ("client %s %s\n"):format(TOKEN, rules)) } })
    local urls = nodes:wait_for("web and node:ready(0) and web.url")
    local document = assert(holt.http.request(urls.a .. "/v1/openapi.json", { headers = { Authorization = "Bearer " .. TOKEN } }))
    local folder = test.write("openapi.json", document.body):match("(.*)/")
    local client = program.start { "bash", "-c", RUN, "bash", folder, TOOLS, TOKEN, urls.a, urls.b, env = languages.ENV }
    assert.equal(0, client:wait(require("holt.test.waiting").scaled(120)), client:output())
    local got = holt.json.decode(files.read(folder .. "/answers.json"))

    assert.same({ read = { sizes = { 1, 2 } }, rises = true, outdated = 412, listed = { { "app/é ?#%", "second" } }, changed = "update" },
      got.maps)
    assert.same({ bodies = { { to = "ann" }, { to = "bob" } }, again = { { to = "bob" }, 2, "no such box" }, lost = { true }, left = 0 },
      got.jobs)
    assert.same({ held = { 409, "locked" }, rises = true, late = { 409, "fenced" } }, got.locks)
    for name, wanted in pairs {
      type = { 400, "invalid", "'count' must be a whole number" },
      missing = { 400, "invalid", "'jobs[0].body' is missing" },
      absent = { 404, "not_found", 'no key "none"' },
      right = { 403, "denied", "lock vault" },
      token = { 401, "permission", "Authorization: Bearer" },
    } do
      assert.same({ wanted[1], wanted[2] }, { got.errors[name].status, got.errors[name].code }, name)
      assert.matches(wanted[3], got.errors[name].text, 1, true)
    end
    assert.equal("second", nodes.c:eval("node:map('conf'):get('app/é ?#%', { linearizable = true })"))
  end)
end)
