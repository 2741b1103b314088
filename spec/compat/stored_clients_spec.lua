--- What clients of each release have stored, and what their members have stored of them: spec/formats/copies, presence and checkpoint.
-- Tags: sample=2
local formats = require("spec.helper.formats")
local holt = require("holt")
local test = require("holt.test")

local function address()
  return test.folder() .. "/office.sock"
end

local function open_office(stored, data)
  return stored:member("office", { data = data, transport = "unix", listen = address() })
end

local function open_client(name, data)
  return holt.node({ name = name, data = data, transport = "unix", connect = address(), backoff_max = 0.1, request_timeout = 30,
    cluster = { name = "shop", client = true } })
end

local function entries(map)
  local all = {}
  for key, value in map:pairs() do
    all[key] = value
  end
  return all
end

formats.each("copies", "the offline copy of release %s", function(stored)
  local PRICES = { tea = 3, coffee = { cents = 450 }, forgotten = 1 }

  local function open_till()
    local till = open_client("till", stored:path("till"))
    return till, till:map("prices", { offline = true })
  end

  it("is read without a member and catches up, and the client sends the entries that it has written offline", function()
    local till <close>, prices = open_till()
    assert.same(PRICES, entries(prices))
    assert.same({ ["north/1"] = "tea" }, entries(till:map("shelves", { offline = true, prefix = "north/" })))
    assert(till:journal("sales", { codec = "json" }))

    local office <close> = open_office(stored)
    assert(office:map("prices"):remove("tea"))
    test.wait_until("the copy has caught up", function() return prices:get("tea") == nil end)
    assert.same({ coffee = PRICES.coffee, forgotten = 1 }, entries(prices))

    local sales, numbers = assert(office:journal("sales", { codec = "json" })), {}
    sales:on("Sale", function(number) table.insert(numbers, number) end, { cursor = "spec", from = "start" })
    test.wait_until("the member has the entries", function() return #numbers == 3 end)
    assert.same({ 1, 2, 3 }, numbers)
  end)

  it("takes the entries of a restored cluster that has passed its revision", function()
    local office <close> = open_office(stored, stored:path("monday"))
    assert(office:map("prices"):set("juice", 5))
    for i = 1, 40 do
      assert(office:map("other"):set("n", i))
    end
    local _ <close>, prices = open_till()
    test.wait_until("the copy is current", function() return prices:copy().is_current end)
    assert.same({ tea = 3, coffee = PRICES.coffee, juice = 5 }, entries(prices))
  end)

  it("keeps its entries at a new, empty cluster", function()
    local _ <close> = open_office(stored, test.folder() .. "/empty")
    local _ <close>, prices = open_till()
    test.wait_until("the client has refused the cluster", function() return prices:copy().problem_code == "foreign" end)
    assert.same(PRICES, entries(prices))
  end)
end)

formats.each("presence", "the presence entries of release %s", function(stored)
  it("lack a boot, which a client gets when it returns", function()
    local office <close> = open_office(stored)
    local before = entries(office:map("presence"))
    assert.same({ online = false, since = before.gone.since }, before.gone)
    assert.same({ online = true, member = "office", since = before.stays.since }, before.stays)

    local client <close> = open_client("returns")
    assert(client:ready(30))
    local presence = office:presence("presence")
    test.wait_until("the entries are corrected", function() return presence:get("returns").boot and not presence:get("stays").online end)
    assert.is_true(presence:get("returns").online)
    assert.is_nil(presence:get("stays").boot)
    assert.same(before.gone, (presence:get("gone")))
  end)
end)

formats.each("checkpoint", "the checkpoint of release %s", function(stored)
  -- The number of the last handled event, by the boot of each client.
  local function read_checkpoint()
    local bytes, numbers = stored:read("office/checkpoint"), {}
    for at = 1, #bytes - 4, 16 do
      local boot, number = string.unpack("<i8i8", bytes, at)
      numbers[boot] = number
    end
    return numbers
  end

  it("is continued by the next start, beside the events of a new client", function()
    local old_boot, old_number = next(read_checkpoint())
    assert.equal(3, old_number)

    local office, heard = open_office(stored), {}
    office:on("sold", function(number) table.insert(heard, number) end)
    local till <close> = open_client("till")
    assert(till:ready(30))
    assert(till:emit("sold", 4))
    test.wait_until("the member has handled the event", function() return heard[1] end)
    office:close()

    assert.same({ 4 }, heard)
    local saved = read_checkpoint()
    assert.equal(3, saved[old_boot])
    saved[old_boot] = nil
    assert.equal(1, select(2, next(saved)))
  end)
end)
