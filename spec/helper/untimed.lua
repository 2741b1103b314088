--- The calls that take no option `timeout`, by reason and class. "*" stands for all such calls of a class.
return {
  { -- The last argument is a value.
    Queue = "push", SharedEmitter = "publish notify update_meta", Node = "emit", Redis = "call", Postgres = "query execute",
    PostgresTransaction = "query execute rows", TestNode = "emit", TestGroup = "emit",
  },
  { -- They are parts of a transaction, a run or a simulation, which has the limit.
    Txn = "*", Run = "*", Scenario = "*", StandIn = "*", History = "*", Test = "sim real",
  },
  { -- They are the wait itself, or run the script or the process to its end.
    holt = "sleep run require exit", Test = "stop_all",
  },
  { -- They only hand an order to a process of the test kit.
    TestNode = "cut heal delay throttle", TestGroup = "cut heal delay throttle", TestProgram = "write close_input",
  },
  { -- It is not for scripts.
    Redis = "send",
  },
  { -- They do not wait.
    Crypto = "*", Hash = "*", Uuids = "*", Base64 = "*", Hex = "*", Time = "*", Logger = "*", Errors = "*", Json = "*", Schema = "*",
    Schemas = "*", Codecs = "*", Metric = "*", Shapes = "*", Timer = "*", Emitter = "*", Peer = "*", HttpRequest = "*",
    holt = "now mark go after every on_stop event array metric", Task = "cancel status",
    Node = [[join members leader is_leader role on_leader map record emitter counter remote_map presence every http on once off
      serve listen connect
      disconnect is_open peers stats status settings]],
    NodeEvents = "on", Service = "close", Office = "close", Schedule = "next close",
    Shared = "once off close", Map = "on", Record = "on", Counter = "on", SharedEmitter = "stats on", Watch = "close",
    Queue = "attach on", Job = "is_held detach", Workers = "pause", Lock = "is_held on detach",
    Log = "on once off skip register_codec heads stats known_peers get cursor", Entry = "ack", Reader = "close", JournalEvents = "on",
    Http = "escape", HttpResponse = "json close", Web = "get post put patch delete any before files websocket events",
    Mqtt = "status broker", MqttSubscription = "close", Nats = "subscribe broker status feed", NatsFeed = "status close",
    NatsSubscription = "close", Bridge = "status drop close",
    Postgres = "status", PostgresListener = "close", Redis = "status",
    Server = "connections close", Connection = "tls peer is_draining close", UdpSocket = "status close",
    Processes = "spawn", Child = "kill close", Pipe = "close", File = "seek close", Subscriptions = "on once off",
    Test = "group folder write free_port free_ports program holt lua", TestProgram = "output is_running describe_end pause resume",
    TestNode = "address holt", TestGroup = "pause resume",
  },
}
