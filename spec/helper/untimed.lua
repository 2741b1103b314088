--- The calls that take no option `timeout`, by reason and class. "*" stands for all such calls of a class.
return {
  { -- The last argument is a value.
    Queue = "push", SharedEmitter = "publish notify update_meta", Node = "emit", Redis = "call send", Postgres = "query execute",
    PostgresTransaction = "*", holt = "sleep",
  },
  { -- The enclosing transaction, run or spec sets the limit.
    Txn = "*", Run = "*", Scenario = "*", StandIn = "*", History = "*", Test = "*", TestProgram = "*", TestNode = "*", TestGroup = "*",
  },
  { -- They wait for the script's own work.
    holt = "run require exit", Node = "close", Web = "close", Workflow = "close", Connection = "shutdown",
  },
  { -- The time-out of their handle or client applies.
    Subscriptions = "*", Mqtt = "close", Nats = "feed close", NatsSubscription = "close", NatsFeed = "close", Node = "bridge",
    WebSocket = "close",
  },
  { -- They are loops over a call that takes a time-out.
    Stdin = "lines", Pipe = "lines", Connection = "lines", Server = "connections", WebSocket = "messages", Log = "read",
  },
  { -- They wait only for the local disk.
    Files = "*", File = "*", Log = "get cursor verify compact close", Entry = "ack", Reader = "close", Node = "journal", Map = "copy",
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
    Log = "on once off skip register_codec heads stats known_peers", JournalEvents = "on",
    Http = "escape", HttpResponse = "json close", Web = "get post put patch delete any before files websocket events",
    Mqtt = "status broker", MqttSubscription = "close", Nats = "subscribe broker status", NatsFeed = "status", Bridge = "status drop close",
    Postgres = "status close", PostgresListener = "close", Redis = "status close",
    Server = "close", Connection = "tls peer is_draining close", UdpSocket = "status close",
    Processes = "spawn", Child = "kill close", Pipe = "close",
  },
}
