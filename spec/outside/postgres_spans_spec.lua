-- The spans of statements, against one real server.
-- Tags: server postgres
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local spans_of = require("spec.helper.spans")
local sql_text = require("holt.postgres.sql")
local test = require("holt.test")

describe("the spans of PostgreSQL", function()
  local server, db, spans
  setup(function()
    server = postgres.start()
    db = holt.postgres(server.url, { timeout = require("holt.test.waiting").timeout })
    assert(db:execute("create table t (n int8 primary key, note text)"))
  end)
  teardown(function()
    if db then
      db:close()
    end
    postgres.stop_all()
  end)
  before_each(function() spans = spans_of.collect() end)
  after_each(function() spans.stop() end)

  it("hold the SQL without its literals and parameters", function()
    assert(holt.span("order", db.execute, db, "insert into t values ($1, 'secret') -- secret", 4111))
    local span = spans.named.INSERT
    assert.same({ spans.named.order.span_id, "client" }, { span.parent_id, span.kind })
    assert.same({ "postgresql", "INSERT", "insert into t values ($1, ?)" },
      { span.attributes["db.system.name"], span.attributes["db.operation.name"], span.attributes["db.query.text"] })
    assert.equal(server:psql("select current_database()"), span.attributes["db.namespace"])
  end)

  it("are canceled if the process ends while their statement is in flight", function()
    local task = holt.go(db.query, db, "select 1")
    holt.go(require("holt.trace").end_open)
    assert(task:join())
    assert.equal("canceled", spans.named.SELECT.error.type)
  end)

  it("lie within their transaction, and fail with the SQLSTATE but not with the values", function()
    db:transaction(function(tx)
      assert.same({ n = 1 }, tx:rows("select 1 as n")())
      return tx:query("select $1::text::int", "secret")
    end)
    local transaction = spans.named.TRANSACTION
    for _, name in ipairs({ "DECLARE", "FETCH", "SELECT" }) do
      assert.equal(transaction.span_id, spans.named[name].parent_id, name)
    end
    assert.same({ type = "22P02", message = "" }, spans.named.SELECT.error)
    assert.same({ type = "22P02", message = "" }, transaction.error)
  end)

  it("keep the server's message out of a transaction that raises it", function()
    assert.has_error(function()
      db:transaction(function(tx) error("cannot store: " .. select(2, tx:query("select $1::text::int", "secret")), 0) end)
    end)
    assert.equal(("cannot store: postgres 127.0.0.1:%d/… (SQLSTATE 22P02)"):format(server.port), spans.named.TRANSACTION.error.message)
  end)

  it("keep the server's message out of a span that raises the error of a login", function()
    local refused <close> = holt.postgres(server.url:gsub("/[^/]*$", "/secret"), {})
    assert.is_nil((refused:query("select 1")))
    local err = refused:status().error
    assert.matches("secret", err.message)
    pcall(holt.span, "check", error, err)
    assert.matches("port %d+ failed: FATAL: 3D000…$", spans.named.check.error.message)
  end)

  it("name the server that has run them, if the URL lists several", function()
    local url = server.url:gsub("127.0.0.1:", ("127.0.0.1:%d,%%0"):format(test.free_port()), 1)
    local second <close> = holt.postgres(url, { timeout = require("holt.test.waiting").timeout })
    assert(second:query("select 1"))
    assert(second:transaction(function(tx) return tx:execute("delete from t") end))
    for _, name in ipairs({ "SELECT", "TRANSACTION", "DELETE" }) do
      local attributes = spans.named[name].attributes
      assert.same({ "127.0.0.1", server.port }, { attributes["server.address"], attributes["server.port"] }, name)
    end
  end)

  it("leave out each kind of literal, and keep names", function()
    local sql = [[select "a 1", t2.c3, 1.5e3, .5, 0x1F, E'a\'b', $x$c$x$, $12 /* d /* e */ */ from t2 where n=-7]]
    assert.equal([[select "a 1", t2.c3, ?, ?, ?, ?, ?, $12 from t2 where n=-?]], sql_text.without_literals(sql, 4096))
    assert.equal("select ?", sql_text.without_literals("select 'never closed", 4096))
    assert.equal(100, #sql_text.without_literals(("1,"):rep(10000), 100))
  end)
end)
