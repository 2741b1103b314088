--- The numeric defaults of options, by the call that takes them. Times are in seconds, and sizes in bytes.
-- Those that C applies are in `core.node_defaults()`, and those of queues in holt.jobs.fields. A spec checks the reference.
-- @module holt.util.defaults
local KIB, MIB, DAY = 1 << 10, 1 << 20, 86400

return {
  -- Nodes and scripts
  node = { handler_warning = 0.1, request_timeout = 5, start_timeout = 10 },
  ready = { timeout = 30 },
  scrub = { timeout = 60 },
  on = { concurrency = 1 },
  channel_work = { workers = 1, linger = 0 },
  journal = { max_entry_bytes = MIB },
  codec = { id = 16 },
  tree = { branches = 2 },
  metric = { max_series = 1000, buckets = { 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10 } },
  file_read = { max_bytes = 256 * MIB },
  process_run = { max_bytes = 64 * MIB },
  time_format = { digits = 3, offset = 0 },

  -- Shared objects, jobs and workflows
  object = { events_max = 100000, max_batch_bytes = 256 * KIB },
  lock = { wait = 0, ttl = 10 },
  own = { ttl = 10 },
  work = { workers = 1 },
  job_page = { limit = 100 },
  result = { wait = 0 },
  schedule = { limit = 100 },
  workflow = { keep = DAY, workers = 16, version = 1 },
  outbox = { keep = 7 * DAY, poll = 0.5, ttl = 5, batch = 1000 },
  each = { limit = 100, failures = 0 },

  -- HTTP and sockets
  http_request = { timeout = 30, redirects = 10, max_bytes = 64 * MIB },
  websocket = { timeout = 30, max_bytes = 64 * MIB, idle_timeout = 60 },
  web = {
    max_connections = 1024,
    max_waiting = 10000,
    max_header_bytes = 16 * KIB,
    max_body_bytes = MIB,
    read_timeout = 10,
    write_timeout = 30,
    idle_timeout = 60,
    handler_timeout = 30,
  },
  tcp = { timeout = 10, write_timeout = 30, keepalive = 60, max_bytes = MIB, max_connections = 1024 },
  udp = { timeout = 10, max_queue = 16384, max_queue_bytes = 8 * MIB },

  -- Connectors
  redis = { port = 6379, database = 0, timeout = 5 },
  postgres = { timeout = 10, connect_timeout = 10, pool = 10, max_waiting = 10000, max_bytes = 64 * MIB, batch = 1000 },
  mqtt = { timeout = 5, session_expiry = 7 * DAY, keepalive = 60, buffer_max = 10000, buffer_bytes = 16 * MIB },
  mqtt_message = { qos = 1 },
  nats = { timeout = 5, keepalive = 10, buffer_bytes = 8 * MIB },
  nats_subscribe = { concurrency = 1, buffer_bytes = 16 * MIB },
  nats_feed = { window = 256 },
  bridge = { concurrency = 256, qos = 1 },

  -- Simulations
  sim = { seed = 1, seeds = 20, nodes = 3, every = 2 },
  rollout = { pause = 1 },
}
