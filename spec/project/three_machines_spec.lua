-- The commands of docs/start/three-machines.md, in the order of the page, while a customer keeps ordering.
-- Tags: tool http
local holt = require("holt")
local hosts = require("spec.helper.hosts")
local json = require("holt.json")
local lists = require("holt.util.lists")
local pages = require("spec.helper.pages")
local prometheus = require("spec.helper.prometheus")
local test = require("holt.test")

local PAGE = "docs/start/three-machines.md"
local NAMES = { "n1", "n2", "n3" }
local FIRST_ORDER = 1000

-- The customer repeats each order until the shop has confirmed it.
local CUSTOMER = [[
  local holt = require "holt"
  local node = holt.node {}
  local orders = node:map("orders")
  local first = tonumber(arg[1])
  last = first - 1

  function missing(from, to)
    local ids = {}
    for id = from, to do
      if orders:get(id) ~= "item " .. id then
        table.insert(ids, id)
      end
    end
    return ids
  end

  -- The number of jobs that were ever enqueued shows whether an order was stored twice.
  function count_jobs()
    local mail = node:queue("mail")
    local _, number = assert(mail:put({ id = 0, item = "probe" }, { delay = 3600 }))
    assert(mail:cancel(number))
    return number -- The first job has the number 0.
  end

  assert(node:ready(60))
  print("ordering")
  holt.started()
  while true do
    if not is_paused then
      last = last + 1
      while not node:call("order", { id = last, item = "item " .. last }, { timeout = 2 }) do
        holt.sleep(0.05)
      end
    end
    holt.sleep(0.05)
  end
]]

describe(PAGE, function()
  local laptop, blocks

  -- The next block of the page, which must contain these words.
  local function next_block(words)
    local text = table.remove(blocks, 1).text
    assert.matches(words, text, 1, true)
    return text
  end

  local function ask_customer(code)
    return (laptop:run(("holt eval '%s' --control customer.control --timeout 60"):format(code)):gsub("\n$", ""))
  end

  local function last_order()
    return tonumber(ask_customer("last"))
  end

  local function wait_stored(from, to)
    test.wait_until(("the orders %d to %d are stored"):format(from, to), function()
      return ask_customer(("#missing(%d, %d)"):format(from, to)) == "0"
    end)
  end

  -- Wait for all orders so far, and for some later ones.
  local function wait_all_stored()
    local last = last_order() + 6
    wait_stored(FIRST_ORDER, last)
    return last
  end

  local function assert_one_cluster()
    local ids = {}
    for _, name in ipairs(NAMES) do
      local cluster = assert(json.decode(laptop:run("ops status --json " .. name))).cluster
      assert.is_true(cluster.quorum, name)
      ids[cluster.id] = true
    end
    assert.equal(1, #lists.keys(ids))
    assert.matches("^n1 +voter [^\n]*\nn2 +voter [^\n]*\nn3 +voter [^\n]*\n$", laptop:run("ops member | sort"))
  end

  local function try_on_laptop()
    test.write("shop.lua", lists.find_by(pages.blocks("README.md"), "file", "shop.lua").text)
    test.write("topology.lua", next_block("-- topology.lua"))
    local up = test.program(lists.joined(laptop.prefix, { "sh", "-c", "exec env " .. next_block("holt up") }))
    for _, name in ipairs(NAMES) do
      up:wait_output(name .. "[^\n]*ready")
    end
    laptop:run([[holt call order '{"id": 1, "item": "pear"}' --connect :7001]])
    up:wait_output("receipt for order 1:")
    assert.equal(0, (up:stop("INT")))
  end

  local function install()
    for i, name in ipairs(NAMES) do
      laptop:boot(name, "192.0.2." .. i)
    end
    laptop:run("touch holt.deb; chmod 644 shop.lua topology.lua")
    laptop:run(next_block("apt install"))
    local status = laptop:run(next_block("ops status"))
    assert.matches("quorum +yes", status)
    assert.matches("up, TLS", status)
    for _, name in ipairs(NAMES) do
      assert.equal("holt\n", laptop:run(("ssh %s 'stat -c %%U /proc/$(cat /run/host/%s.pid)'"):format(name, name)))
    end
    assert_one_cluster()
  end

  local function start_customer()
    test.write("customer.lua", CUSTOMER)
    local command = "exec holt run customer.lua --client --admin ops --keys $(holt keys issue customer) --control customer.control"
      .. " --connect 192.0.2.3:7001,192.0.2.2:7001,192.0.2.1:7001 -- " .. FIRST_ORDER
    test.program(lists.joined(laptop.prefix, { "sh", "-c", command })):wait_output("ordering")
  end

  local function start_prometheus(third_ip)
    laptop:run("cp keys/authority.pem .")
    local configuration = prometheus.block("docs/run/operations.md", "scrape_configs"):gsub("192%.0%.2%.3", third_ip)
    return prometheus.start(configuration, laptop.prefix)
  end

  local function assert_healthy(monitor, third_ip)
    assert.same({ ["192.0.2.1:8080"] = "up", ["192.0.2.2:8080"] = "up", [third_ip .. ":8080"] = "up" }, monitor:targets())
    assert.same({}, monitor:alerts())
    assert.same({}, monitor:alerts_so_far())
  end

  local function deploy()
    local commands = next_block("systemctl reload")
    local old_digest = assert(laptop:run("ops status --digests"):match("(%x+)  n1, n2, n3"))
    laptop:run("cp shop.lua good.lua; echo 'not Lua' >> shop.lua")
    assert.equal(old_digest, laptop:run(commands):match("(%x+)  n1, n2, n3"))
    assert.equal(laptop:run("cat good.lua"), laptop:run("ssh n2 cat /etc/holt/shop.lua"))
    laptop:run("sed s/receipt/invoice/ good.lua > shop.lua")
    assert.not_equal(old_digest, (assert(laptop:run(commands):match("(%x+)  n1, n2, n3"))))
  end

  local function fill_disk(monitor)
    laptop:run("ssh n2 'mount -o remount,size=64m /var/lib; cat /dev/zero > /var/lib/junk || true'")
    ask_customer('for _ = 1, 90 do assert(node:map("padding"):set(1, ("x"):rep(100000))) end')
    test.wait_until("Prometheus notices the full disk", function() return lists.find(monitor:alerts(), "HoltDiskFull") end)
    wait_all_stored()
    laptop:run("ssh n2 rm /var/lib/junk")
    test.wait_until("the disk has room", function() return not lists.find(monitor:alerts(), "HoltDiskFull") end)
    laptop:run("ready n2")
  end

  local function log_of(name)
    return laptop:run(("ssh %s cat /var/log/holt"):format(name))
  end

  -- The job of an order may run again after a crash, so only the jobs are counted exactly.
  local function assert_receipts(lost_log)
    ask_customer("is_paused = true")
    local last = last_order()
    wait_stored(FIRST_ORDER, last)
    test.wait_until("each order has its receipt", function()
      local has_receipt = {}
      for id in (lost_log .. log_of("n1") .. log_of("n2") .. log_of("n3")):gmatch(" for order (%d+):") do
        has_receipt[tonumber(id)] = true
      end
      return #lists.keys(has_receipt) == last - FIRST_ORDER + 2 -- Order 17 is the page's own.
    end)
    assert.equal(last - FIRST_ORDER + 2, tonumber(ask_customer("count_jobs()")))
    ask_customer("is_paused = false")
  end

  -- No member knows the new address, so the replacement joins only if it connects by itself.
  local function replace_host(monitor)
    wait_all_stored()
    laptop:run("ssh n3 'kill -STOP $(cat /run/host/n3.pid)'")
    local lost_log = log_of("n3")
    laptop:destroy("n3")
    test.wait_until("Prometheus notices the dead host", function()
      return lists.find(monitor:alerts(), "HoltNodeDown")
    end)
    assert.is_nil(lists.find(monitor:alerts_so_far(), "HoltEventsLost"))
    monitor.program:stop()
    laptop:run("holt status --connect 192.0.2.3:7001 --connect 192.0.2.2:7001 --keys keys/ops.keys")
    laptop:boot("n3", "192.0.2.4")
    laptop:run(next_block("provision n3"))
    assert_one_cluster()
    return lost_log
  end

  local function back_up()
    local stored = wait_all_stored()
    laptop:run(next_block("ops backup"))
    local refused = laptop:try("holt backup other.backup --connect 192.0.2.1:7001 --keys $(holt keys issue guest)")
    assert.is_false(refused.ok)
    assert.matches("admin", refused.stderr)
    return stored
  end

  -- A member that had kept its data would not have the deleted order.
  local function restore(stored)
    ask_customer("is_paused = true")
    laptop:run("ops remove orders 17 --json-key")
    laptop:run(next_block("systemctl stop"))
    assert.matches("apple\n$", laptop:run(next_block("holt restore")))
    assert_one_cluster()
    for _, name in ipairs(NAMES) do
      assert.equal("apple\n", laptop:run(("ssh %s holt get orders 17 --json-key --control /run/holt/%s/control"):format(name, name)))
    end
    wait_stored(FIRST_ORDER, stored)
    local last = last_order()
    ask_customer("is_paused = false")
    wait_stored(last + 1, last + 6)
  end

  it("has at most 900 words", function()
    local _, count = assert(holt.file.read(PAGE)):gsub("%S+", "")
    assert.is_true(count <= 900, count)
  end)

  it("deploys, changes, repairs and restores the README's shop, and each order is stored once and gets its receipt", function()
    if not hosts.is_possible() then
      return pending(hosts.LACK)
    end
    laptop = hosts.laptop()
    blocks = pages.blocks(PAGE)
    try_on_laptop()
    install()
    start_customer()

    laptop:run(next_block("HOLT_HTTP_TOKEN"))
    assert.equal("600\n600\n", laptop:run("ssh n1 stat -c %a /etc/holt/n1.env /etc/holt/n1.keys"))
    local monitor = start_prometheus("192.0.2.3")
    deploy()
    assert_healthy(monitor, "192.0.2.3")

    fill_disk(monitor)
    local lost_log = replace_host(monitor)
    monitor = start_prometheus("192.0.2.4")
    local stored = back_up()
    assert_healthy(monitor, "192.0.2.4")
    assert_receipts(lost_log)

    restore(stored)
    assert.same({}, blocks)
  end)
end)
