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

  it("commits on its way if it is CREATE INDEX CONCURRENTLY or its kin", function()
    check(sql.commits_on_its_way,
      { "CREATE UNIQUE INDEX /**/ CONCURRENTLY ON t(n)", "drop index concurrently i", "reindex (concurrently) table t", "vacuum",
        "call p()",
        'alter table "t" detach partition p concurrently;', "drop database d" },
      { "create index on t (n)", 'create index "concurrently" on t (n)', "refresh materialized view concurrently v", "select 'vacuum'" })
  end)
end)
