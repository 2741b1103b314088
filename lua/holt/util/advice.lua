--- What to do about an error, by its code: for `holt explain` and the alerts of the dashboard.
-- @module holt.util.advice
return {
  address_in_use = "Another program listens there. Stop it, or choose another port; port 0 takes a free one.",
  again = "Try again a little later.",
  bad_address = "Write host:port, :port for this machine, [::1]:port for IPv6, or unix:PATH.",
  buffer_full = "If a peer was away too long, raise buffer_bytes (and any buffer_max), or use overflow = \"wait\". "
    .. "If too much was sent at once, wait and send again.",
  busy = "Wait for the operations in progress, then try again.",
  canceled = "The cause is task:cancel(), or that the node was closed.",
  cannot_block = "A call cannot wait inside table.sort, string.gsub, a finaliser, the function of update or the body of a txn. "
    .. "Move the call outside that function. In a txn, write through t, as in t:set(map, key, value).",
  closed = "A closed node, peer or stream cannot be reused. Create a new one.",
  codec = "The codec cannot represent the value, such as a function, a cycle, or NaN in JSON. Send plain values, or use another codec.",
  compacted = "Read the state and watch from its revision, or watch with resync = true. If a loop at a client raised this, start "
    .. "the loop again.",
  connection_refused = "Start the other node, or check the address. holt keeps trying to connect.",
  connection_reset = "The other side ended or restarted, or the network cut the connection. holt reconnects.",
  contended = "Try again, or allow more time. After If-Match or t:expect, first read the entry again for its new revision.",
  corrupt = "Keep the file that the message names, and check the disk. A journal gets damaged entries back from linked replicas; `holt "
    .. "journal verify` lists the rest.",
  denied = "`holt keys show NAME` lists the rules of a node's certificate. In the API, check the token's rules.",
  disk_full = "The write was not done. Make room on the disk or in the user's quota, or raise ulimit -f: the message says which. A member "
    .. "then recovers by itself; repeat other writes.",
  duplicate = "The second link was closed, and the first stays. Nothing is lost.",
  end_of_stream = "After a read, this is the normal end: no more data will arrive. If a link to a node has ended, holt reconnects by "
    .. "itself.",
  exists = "Choose another name or directory, or remove the existing one.",
  expired = "Renew the certificate with `holt keys renew NAME`, and copy its file to the node, which takes it without a restart. "
    .. "Or a clock is wrong: compare `date` on both machines. "
    .. "For a job that has expired, see docs/use/jobs.md.",
  fenced = "The lock was lost. Stop the work that it protects, and take the lock again.",
  foreign = "The other node or the data directory belongs to another cluster, or the directory belongs to another node. The message names "
    .. "both. For the store of a remote map, give each cluster its own prefix; map:resume() takes the store over.",
  full = "Nothing was written. Remove entries or start workers; node:objects() shows the sizes. If the members have the memory, raise the "
    .. "quota with `holt member quota SIZE` or cluster.max_state_bytes (docs/run/full-state.md). If the error names "
    .. "a queue's max_jobs, add workers, raise that option, or give queue:put the option wait.",
  insecure = "Outside this machine holt needs --keys FILE (docs/run/security.md), or insecure = true where the network is safe. "
    .. "Monitoring and the API also need their tokens (docs/use/http.md).",
  internal = "This is a bug in holt. Please report it, with the message, the log and the steps that led to it.",
  invalid = "The message says which argument or option is wrong, and what is expected.",
  io = "Disk or network failed; the message has the system's error. After a failed write, restart the node: its disk may be faulty.",
  limit = "The message names the limit and its option. Wait, or raise the limit.",
  locked = "For a lock or semaphore, pass `wait = SECONDS`. For a data directory, stop the other process or use another directory. For a "
    .. "journal, end the other program's transaction on its database.",
  max_peers = "Raise max_peers, or connect to another node of the bus: any node will do.",
  name_in_use = "Give one of the two nodes another --name.",
  needs_tls = "Start this node with --keys FILE; `holt keys issue NAME` makes the file.",
  no_certificate = "Start this node with --keys FILE; `holt keys issue NAME` makes the file.",
  no_memory = "End other programs, or give the node more memory. A member then recovers by itself.",
  no_peer = "The event had no peer to go to. Call node:ready { peers = 1 } before you emit.",
  no_quorum = "Nothing was done. Start the missing members.",
  no_responder = "Check the subject, and start a node that serves it.",
  no_tls = "Start the other node with --keys FILE too. While a cluster moves to TLS, use --accept-plain.",
  not_found = "Check the spelling of the name, hash or file, or wait for the node that has it. If a data directory lacks a file, check "
    .. "that its disk is mounted.",
  not_holt = "Another kind of server has that port. Check host and port.",
  not_leader = "Repeat the request; holt passes it on to the leader.",
  not_subscribed = "Call subscribe before you change metadata or unsubscribe.",
  option_conflict = "Open the object with the codecs of its first write. A journal keeps its first schema or codec, so leave that option "
    .. "out.",
  permission = "Check the owner and mode of the file or directory, and whether the disk is read-only. Ports below 1024 need root. In the "
    .. "API, the token is missing or unknown. Nothing was changed.",
  protocol = "The link was closed, and the message says what was wrong. Check that the other side is a holt node.",
  remote_error = "The message has the text of that error. Look for the fault in the handler.",
  replaced = "The same node has connected again. Nothing is lost.",
  revoked = "If the node is to return, `holt keys issue NAME` makes a new certificate.",
  rolled_back = "A data directory was replaced by an older copy. Keep all directories; docs/run/backup.md says how to continue.",
  schema = "A value does not fit the schema, or the schema itself is wrong. The message says where.",
  schema_conflict = "Add fields instead of changing them. Or run `holt journal check NEW.proto --data FOLDER`, which names the first "
    .. "affected entry. With --accept, it stores the schema anyway, provided that all entries decode.",
  script_error = "The message names the file and the line.",
  self_connect = "The node was given its own address, and skips it. No action is needed.",
  stalled = "The peer is overloaded or paused, or its handlers wait. Look at that node. "
    .. "If a journal or an offline copy reports this code, the disk of this node hangs.",
  store_lost = "A remote map's store was wiped, or is an older copy. map:resume() continues with what it has; map:clear() empties it.",
  stuck = "The run has used up its attempts, it has a replay mismatch, or it has passed a limit. "
    .. "`holt workflow get NAME ID` says why; then use `holt workflow retry` or `holt workflow cancel`.",
  timeout = "The operation may still have been done. Repeat it only if doing it twice is harmless. With err.is_lost, the lease of a "
    .. "job or lock has ended instead: stop that work.",
  too_many_files = "Raise the limit (ulimit -n, LimitNOFILE=), or use fewer links.",
  too_large = "An event is limited by frame_max, and an entry by max_entry_bytes. Send the data in pieces, or store it elsewhere and "
    .. "send a reference.",
  unknown = "The write may have been done, or may yet be. err:outcome() waits for the answer.",
  unknown_host = "Check the spelling and the name server.",
  unreachable = "Check address, network and firewall. After node:close, err.undelivered events were not acknowledged: call node:ready "
    .. "before you emit, or raise drain_timeout.",
  unsupported = "The message says what this build, transport or system lacks.",
  wrong_authority = "Issue the certificates of both nodes from the same directory of `holt keys`.",
  wrong_channel = "Give both nodes the same --channel.",
  wrong_kind = "Choose another name for the object.",
  wrong_name = "Give the node the --name in its certificate, or issue a certificate for its name.",
  wrong_secret = "Both nodes need the same secret: option cluster.secret, --secret-file FILE or HOLT_SECRET.",
  wrong_version = "Bring both nodes to one version. If a newer holt wrote the data directory, start the newer one.",
}
