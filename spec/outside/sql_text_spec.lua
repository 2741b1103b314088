local sql = require("holt.postgres.sql")

describe("the text of a statement for PostgreSQL", function()
  local function check(f, yes, no)
    for expected, texts in pairs { [true] = yes, [false] = no } do
      for _, text in ipairs(texts) do
        assert.equal(expected, f(text), text)
      end
    end
  end

  it("changes the session only by key words outside quotes and comments", function()
    check(sql.changes_session,
      { "SET a = 1", "; -- x\n/* /* y */ */set a = 1", "select '\\';set a = 1", "select E'\\'''';listen c",
        "select a$b$;prepare p as table t",
        "declare c cursor with hold for table t", "set local a = 1; set session b = 2", "select $a$ $$ $a$, $1;set a = 1" },
      { "", "update t set a = 1;", "set local a = 1", "set transaction read only", "select ';set a'", 'select ";set a"', "do $$;set a$$",
        "select E'\\';set a'", "select 1 -- ;set a", "select /* /* */;set a */", "declare c cursor for table t", "select ';set", "/* ;" })
  end)

  it("ends with a lock if its last statement takes one and does not release it", function()
    check(sql.ends_with_lock,
      { "SELECT pg_catalog.PG_TRY_ADVISORY_LOCK($1);", "set lock_timeout = 1; select pg_advisory_lock_shared(1, 2)",
        "begin; select pg_advisory_lock(1); commit", "select pg_advisory_unlock_all(); (select pg_advisory_lock(1))",
        "update jobs set n = 1 where pg_try_advisory_lock(id)", "select pg_advisory_lock(1), pg_advisory_lock(2), pg_advisory_unlock(1)" },
      { "select pg_advisory_xact_lock(1)", "select 'pg_advisory_lock(1)'", "select pg_advisory_lock(1); drop table t",
        "select case when pg_try_advisory_lock(1) then pg_advisory_unlock(1) end", "select pg_advisory_lock(1), pg_advisory_unlock_all()",
        "grant execute on function pg_advisory_lock(int8) to shop", "create view v as select pg_advisory_lock(1)", "-- advisory_lock" })
  end)

  it("ends with a write if its last statement changes rows, and does not only lock them", function()
    check(sql.ends_with_write,
      { "UPDATE t SET n = 1", "insert into t values (1)", "select 1; delete from t", "begin; merge into t using u on true; commit",
        "with d as (delete from t returning n) table d", "with l as (select 1) update only t as u set n = 1", "select 1 into t" },
      { "", "select 1 from t for update", "select 1 from t for no key update of t", "select 'insert into t'", "delete from t; select 1",
        "select 1 -- update t set n = 1", "select (updated) from t" })
  end)

  it("commits on its way if it is CREATE INDEX CONCURRENTLY or its kin", function()
    check(sql.commits_on_its_way,
      { "CREATE UNIQUE INDEX /**/ CONCURRENTLY ON t(n)", "drop index concurrently i", "reindex (concurrently) table t", "vacuum",
        "call p()",
        'alter table "t" detach partition p concurrently;', "drop database d" },
      { "create index on t (n)", 'create index "concurrently" on t (n)', "refresh materialized view concurrently v", "select 'vacuum'" })
  end)
end)
