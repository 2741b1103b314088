-- Tags: server postgres
local pages = require("spec.helper.pages")
local postgres = require("spec.helper.postgres")
local test = require("holt.test")
local tutorials = require("spec.helper.tutorials")

local PAGE = "docs/start/background-work.md"

-- Before a block that starts with this text, the run has reached this state.
local AWAITED = {
  ["holt workflow get order o-3"] = { "o-3", "waiting" },
  ['psql shop -Atc "select id, state'] = { "o-2", "failed" },
  ["holt workflow check orders.lua.v1"] = { "o-4", "warehouse" },
}

describe(PAGE, function()
  after_each(postgres.stop_all)

  it("shows the files of its template", function()
    assert.same(tutorials.template_files("background"), tutorials.shown_files(PAGE))
  end)

  it("works as it stands, from the template to a rollback with open runs", function()
    assert.equal(0, pages.count_not_run(pages.blocks(PAGE)))
    local server, reader = postgres.start(), pages.reader(test.folder())
    reader.env.PGHOST, reader.env.PGPORT, reader.env.PGUSER = server.folder, tostring(server.port), "holt"
    reader.env.PATH = reader.env.PATH .. ":" .. server.bin
    reader.env.DATABASE_URL = false
    tutorials.follow(reader, PAGE, function(block)
      for start, run in pairs(AWAITED) do
        if block.text:sub(1, #start) == start then
          tutorials.await(reader, ("holt workflow get order %s --node n1"):format(run[1]), run[2])
        end
      end
    end)

    reader:type([[psql shop -c "select place_order('o-5', 'fay@example.com', 1); select holt.signal('order', 'o-5', 'shipped')"]])
    reader:expect("mail to fay@example.com: o-5 has shipped")
    local worker = reader.programs[2]
    assert.is_nil(worker:output():match("o%-[1235] is confirmed"))

    reader:interrupt()
    tutorials.move_to_machines(reader, PAGE, '{ name = "n1",.*" } }')
    tutorials.assert_test_passes(reader)
  end)
end)
