--- The backups and exports of each release: spec/formats/transfers.
-- Tags: sample=3
local carry = require("spec.helper.carry")
local formats = require("spec.helper.formats")
local holt = require("holt")
local test = require("holt.test")

local function check_objects(node)
  local stock = node:map("stock")
  assert.equal(4, stock:size())
  assert.same({ count = 3, tags = { "red", "sweet" } }, (stock:get("apple")))
  assert.equal("\255\0", (stock:get("bytes")))
  assert.equal("seven", (stock:get(7)))
  assert.near(1e9, stock:ttl_of("offer"), 1e3)
  assert.same({ balance = 9007199254740993 }, (node:record("account"):get_all()))
  assert.equal(43, (node:counter("hits"):add()))
end

local function check_jobs(node, stored, second_body)
  local mail = node:queue("mail")
  assert.is_false((mail:put("again", { id = "m2" })))
  assert.equal("delayed", mail:get("m3").state)
  local urgent, first = assert(mail:reserve()), assert(mail:reserve())
  assert.same({ "urgent", "first", "ada" }, { urgent.body, first.body, first.key })
  assert.is_nil((mail:reserve())) -- The second job of the key waits.
  assert(urgent:ack())
  assert(first:ack())
  local second = assert(mail:reserve())
  assert.same({ "m2", second_body }, { second.id, second.body })
  assert(second:ack())

  local letter = assert(node:queue("mail.dead"):reserve())
  assert.equal("lost", letter.body)
  if stored:since("0.2") then
    assert.same({ "mail", "no such street" }, { letter.from, letter.error })
  end
  assert(letter:ack())

  if stored:since("0.3") then
    local reports = node:queue("reports")
    assert.same({ keep = 1e9 }, (reports:options()))
    assert.same({ true, 42 }, { reports:result("r1") })
    assert.equal("acme", reports:get("r2").tenant)
  end
end

local function check_runs(node)
  local orders <close> = node:workflow("orders", { keep = 1e9 }, function(w, input)
    local packed = w:step("pack", function() return "repeated" end)
    w:wait("ship")
    return { #input, packed, (select(2, w:wait("note"))) }
  end)
  assert.same({ true, 2 }, { orders:result("ended") })
  for id, size in pairs({ small = 1, large = 5000 }) do
    assert(orders:signal(id, "ship"))
    assert.same({ true, { size, "packed", "fragile" } }, { orders:result(id, { wait = 30 }) })
  end
end

local function numbers(log, opts)
  local list = {}
  for entry in log:read(opts) do
    list[#list + 1] = entry.payload.number
  end
  return list
end

formats.each("transfers", "what release %s has carried away", function(stored)
  local function check_shop(data, second_body)
    local node <close> = stored:member("keeper", { data = data })
    check_objects(node)
    check_jobs(node, stored, second_body or "second")
    if stored:since("0.3") then
      check_runs(node)
    end
  end

  local function open_sales(data)
    local node = holt.node({ name = "keeper", data = data })
    return node, assert(node:journal("sales", { codec = "json" }))
  end

  it("is restored from a backup, and its jobs and runs go on", function()
    local data = test.folder() .. "/data"
    carry.must(carry.holt("restore", stored:path("objects.backup"), "--data", data))
    check_shop(data)
  end)

  it("is imported from an export, and its jobs and runs go on", function()
    local data = test.folder() .. "/data"
    local script = "node = require('holt').node { cluster = { name = 'shop', members = 1 } }"
    local member = test.start({ name = "keeper", script = script, listen = false, flags = { "--data", data } })
    member:wait_for("node:ready(1)")
    carry.must(carry.on(member, "import", stored:path("objects.ndjson"), "--strict"))
    assert.equal(0, member:stop())
    check_shop(data, stored:since("0.2") and "second" or 0) -- Release 0.1 exports 0 as the body of a job that is not ready.
  end)

  it("is imported from the export of a journal", function()
    local data = test.folder() .. "/data"
    carry.must(carry.holt("journal", "import", stored:path("sales.ndjson"), "--data", data, "--name=sales", "--codec=json", "--strict"))
    local _ <close>, sales = open_sales(data)
    assert.same({ 1, 2, 3, 4, 5 }, numbers(sales, { filter = "Sale" }))
    if stored:since("0.2") then
      assert.same({ 2, 4 }, numbers(sales, { key = "till-0" }))
    end
  end)

  if stored:since("0.5") then
    it("is restored from a backup with journals, with their keys and cursors", function()
      local data = test.folder() .. "/data"
      carry.must(carry.holt("restore", stored:path("journals.backup"), "--data", data))
      check_shop(data)
      local _ <close>, sales = open_sales(data)
      assert.is_true((sales:verify()))
      assert.same({ 2, 4 }, numbers(sales, { key = "till-0" }))
      assert(sales:emit("Sale", { number = 6 }))
      assert.same({ 3, 4, 5, 6 }, numbers(sales, { cursor = "bills", filter = "Sale" }))
    end)
  end
end)
