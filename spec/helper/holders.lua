--- Tasks that put jobs in, do them, take a lock in turn, and watch a map, while the network and the processes around them fail.
-- Runs inside a node; each writes down what it saw, at which time of the one clock that all processes of a machine read.
local holt = require("holt")

local M = {}

local PUT, LOCKED, WATCHED = 0.01, 0.02, 0.01 -- seconds between two steps
M.QUEUE = { visibility = 0.5, attempts = 4, backoff = 0.01 }

---@param node holt.Node
---@param path string What is seen goes there, a line each.
---@param origin integer Of this process and start, no other has it.
function M.start(node, path, origin)
  local self = { count = 0, is_over = false, running = 3 }
  local file = assert(io.open(path, "a"))
  file:setvbuf("no")

  local function see(format, ...)
    file:write(format:format(...), "\n")
  end

  -- Held at a time that lies before the question whether it is.
  local function see_held(what, name, held)
    local now = holt.now()
    if held:is_held() then
      see("held %s %s %d %.6f", what, name, held.fence, now)
    end
  end

  local function run(f)
    holt.go(function()
      while not self.is_over do
        f()
      end
      self.running = self.running - 1
    end)
  end

  local queue = node:queue("jobs", M.QUEUE)
  self.workers = queue:work({ workers = 3 }, function(body, job)
    for _ = 1, 3 do
      see_held("job", job.id, job)
      holt.sleep(0.003)
    end
    if body == "poison" then
      error("this one never works")
    end
    see("done %s", job.id)
  end)
  run(function()
    self.count = self.count + 1
    local id = ("%d.%d"):format(origin, self.count)
    see("asked %s", id)
    local ok = queue:put(self.count % 20 == 0 and "poison" or "work", { id = id, timeout = 2 })
    if ok then
      see("put %s", id)
    end
    holt.sleep(PUT)
  end)
  run(function()
    local lock = node:lock("door", { wait = 1, ttl = 0.5, timeout = 2, cancel = false, try = true })
    if lock then
      for _ = 1, 3 do
        see_held("lock", "door", lock)
        holt.sleep(0.005)
      end
      lock:close()
    end
    holt.sleep(LOCKED)
  end)
  run(function() -- numbers without a gap, over all members: each is set once
    local map = node:map("numbers")
    local last = node:counter("last"):add(1, { timeout = 2 })
    if last then
      map:set(last, origin, { timeout = 2 })
    end
    holt.sleep(WATCHED)
  end)
  local since
  holt.go(function()
    while node:is_open() do
      pcall(function()
        local watch = node:map("numbers"):watch({ since = since })
        since = since or watch.revision
        see("from %d", since)
        for change in watch do
          see("change %d %s %s", change.revision, change.type, change.key)
          since = watch.revision
          if holt.now() % 0.5 < 0.01 then
            break -- and go on where it stopped
          end
        end
      end)
      holt.sleep(0.01)
    end
  end)
  return self
end

return M
