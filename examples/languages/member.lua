-- A member that offers a queue to workers in other languages, and prints their results.
--
--   holt run examples/languages/member.lua --name m1 --data data/m1 --http :8080 --api
--   python3 examples/languages/worker.py http://127.0.0.1:8080
--   node examples/languages/worker.mjs http://127.0.0.1:8080
--   curl 127.0.0.1:8080/v1/queues/words/jobs -d '{"jobs": [{"body": "an otter has a holt"}]}'
--
-- With three members, give a worker all three URLs: it moves on when its member dies.
local holt = require("holt")

local node = holt.node { cluster = { members = tonumber(arg[1]) or 1 } }

node:queue("words", { visibility = 5, attempts = 3, backoff = 0.1 }) -- these also hold for the API's workers
assert(node:ready { timeout = math.huge })
node:map("counts"):on("insert", function(id, count)
  print(("job %s has %d words"):format(id, count))
end)

print("start a worker, and try: holt queue put words 'an otter has a holt' --node " .. node.name)
