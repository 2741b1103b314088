-- Tags: server postgres
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local test = require("holt.test")
local trace = require("spec.helper.syscalls")

describe("a connection to PostgreSQL", function()
  local server

  setup(function() server = postgres.start() end)
  teardown(postgres.stop_all)
  after_each(test.stop_all)

  it("stays in the pool when a signal interrupts its check", function()
    local problem = trace.problem()
    if problem then
      return pending(problem)
    end
    local script = test.write("sessions.lua", [[
      local db <close> = require("holt").postgres(..., { pool = 1, timeout = 60 })
      local function session() return assert(db:query("select pg_backend_pid() pid"))[1].pid end
      local first = session()
      for _ = 1, 10 do session() end
      print(session() == first)]])
    local result = assert(holt.process.run({ "strace", "-o", "/dev/null", "-e", "inject=?poll,ppoll:error=EINTR:when=1+2",
      require("holt.test.program").holt, "run", script, "--", server.url }, { timeout = 100 }))
    assert.equal("true\n", result.stdout, result.stderr)
  end)
end)
