-- An outbox whose relay changes between this release and the last, which knows no new clusters.
-- Tags: release server postgres
local postgres = require("spec.helper.postgres")
local releases = require("spec.helper.releases")
local sql = require("holt.outbox.sql")
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  mail, outbox = node:queue("mail"), node:outbox(holt.postgres(os.getenv("URL")), { poll = 0.05, ttl = 1 })
]]

describe("an outbox under two releases", function()
  after_each(postgres.stop_all)

  releases.previous("does not take the rows that the last release has relayed in this cluster for those of another", function(OLD, NEW)
    local server = postgres.start()
    local function run(program, condition)
      test.executable = program
      local node = test.run(test.write("relay.lua", SCRIPT), { name = "n1", env = { URL = server.url },
        options = { data = test.folder() .. "/data" } })
      node:wait_for("outbox and node:ready(1) and " .. condition)
      node:stop()
    end
    run(NEW, "outbox:status().problem_code == 'not_found'") -- Its state has the mark of a new outbox.
    server:psql(sql.SCHEMA)
    for count, program in ipairs({ OLD, NEW, OLD }) do
      server:psql("select holt.put('mail', '1')")
      run(program, "mail:size() == " .. count)
    end
  end)
end)
