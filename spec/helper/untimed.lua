--- The calls that take no option `timeout`, by reason and class. "*" stands for all such calls of a class.
return {
  { -- The last argument is a value.
    Queue = "push", SharedEmitter = "publish notify update_meta", Node = "emit", Redis = "call", Postgres = "query execute",
    PostgresTransaction = "query execute rows", PostgresSession = "query execute",
    TestNode = "emit wait_eval", TestGroup = "emit wait_eval",
    Scenario = "eval each count",
  },
  { -- The transaction has the limit.
    Txn = "*",
  },
  { -- Their argument is the time to wait.
    holt = "sleep timeout", Run = "sleep", Scenario = "run away",
  },
  { -- It stands in for Lua's own function.
    holt = "require",
  },
  { -- It is not for scripts.
    Redis = "send",
  },
  { -- They do not wait.
    Crypto = "*", Hash = "*", Uuids = "*", Base64 = "*", Hex = "*", Time = "*", Logger = "*", Errors = "*", Json = "*", Schema = "*",
    Schemas = "*", Codecs = "*", Metric = "*", Shapes = "*", Timer = "*", Emitter = "*", Peer = "*", HttpRequest = "*",
    holt = "now mark started go channel after every on_stop stopping event array metric exit span", Task = "cancel status",
    Channel = "close work",
    Node = [[join members leader is_leader role on_leader map record emitter counter remote_map presence every http on once off
      outbox subscribe serve listen connect
      disconnect is_open peers stats status settings]],
    NodeEvents = "on", Service = "close", Subscription = "close", Office = "close", Schedule = "next close",
    Shared = "once off close", Map = "own on", Record = "on", Counter = "on", SharedEmitter = "stats on", Watch = "close",
    Queue = "attach on", Job = "is_held detach", Workers = "pause", Lock = "is_held on detach",
    Log = "on once off skip register_codec heads stats known_peers get cursor", Entry = "ack", Reader = "close", JournalEvents = "on",
    Http = "escape", HttpResponse = "json close", Web = "get post put patch delete any before files websocket events",
    Mqtt = "status broker", MqttSubscription = "close", Nats = "subscribe broker status feed", NatsFeed = "status close",
    NatsSubscription = "close", Bridge = "status drop close",
    Postgres = "status", PostgresListener = "close", Redis = "status", Outbox = "status close",
    Server = "connections close", Connection = "tls peer is_draining close", UdpSocket = "status close",
    Processes = "spawn", Child = "kill close", Pipe = "close", File = "seek close", Subscriptions = "on once off",
    Test = "group folder write free_port free_ports program holt lua sim real pedantic expect_error trace",
    TestProgram = "output is_running describe_end pause resume close_input",
    TestNode = "address holt", TestGroup = "pause resume", TestTraces = "spans tree",
    Run = "has began again start", History = "check", StandIn = "lose stop start publish notify commit outbox", StandInOutbox = "*",
    Scenario = [[now at random note go output state address always history stand_in cut heal delay throttle throttle_uplink bytes drop
      crash pause resume skew set_clock slow_disk hang_disk heal_disk limit_disk disk_usage copy_disk restore_disk replace add trace]],
    Owner = "serve is_held",
  },
}
