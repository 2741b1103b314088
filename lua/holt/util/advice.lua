--- What to do about an error, by its code: for `holt explain` and the alerts of the dashboard.
-- @module holt.util.advice
return {
  address_in_use = "Another program listens there. Stop it, or choose another port; port 0 takes a free one.",
  again = "It cannot be done at this moment. Try again a little later.",
  bad_address = "Write host:port, :port for this machine, [::1]:port for IPv6, or unix:PATH.",
  buffer_full = "More waits for a peer than may. It was away too long: raise buffer_max or buffer_bytes, or use overflow = \"wait\". "
    .. "Or too much was sent at once: wait, then send again.",
  busy = "So much waits already that more would not fit into memory. Wait for what is under way.",
  canceled = "The task was canceled, by task:cancel() or because the node closed.",
  cannot_block = "Lua cannot suspend table.sort, string.gsub, a finaliser or the body of a txn. Make the call before or after it.",
  closed = "The node, peer or stream was closed before. Make a new one.",
  codec = "The value has no form in this codec: a function, a cycle, NaN in JSON. Send plain values, or another codec.",
  compacted = "The watch asks for changes older than those kept. Read the state, and watch from its revision; or ask with resync = true. "
    .. "A loop of a client has lost the state that it read: begin it again.",
  connection_refused = "No program listens at that address. Start the other node, or check the address; holt goes on dialling.",
  connection_reset = "The other side ended or was restarted, or something between cut the connection. holt dials again.",
  contended = "Others changed what the operation had looked at, each time before it was done. Try again, or give it more time. "
    .. "After If-Match or t:expect, read the entry again first: it has another revision.",
  corrupt = "A file was damaged after it had been written; the message names it. Keep the file for the investigation, check the disk. "
    .. "A journal gets damaged entries back from linked holders; `holt journal verify` names those that are left.",
  denied = "The rules in the certificate of that node do not allow it. `holt keys show NAME` lists them.",
  disk_full = "Nothing of that write counts. Make room on the disk of the data directory or in the user's quota, or raise the limit on "
    .. "the size of a file (ulimit -f): the message says which. A member of a cluster then goes on by itself; else try again.",
  duplicate = "One link between two nodes is enough; this one was closed, the other stays. Nothing is lost.",
  end_of_stream = "The other side has said all it had to say. For a reader that is the end; for a link, holt dials again.",
  exists = "Choose another name or folder, or remove the existing one.",
  expired = "Renew the certificate with `holt keys renew NAME`, and copy its file to the node, which takes it without a restart. "
    .. "Or a clock is wrong: compare `date` on both machines.",
  fenced = "The lock was lost and another holder has written since. Stop the work that the lock protects, and take the lock again.",
  foreign = "The other node, or the data directory, is of another cluster; or the directory is another node's. The message names both.",
  full = "The shared objects have reached the cluster's quota, and nothing was done. Reads, removals and workers go on. "
    .. "node:objects() shows their sizes: remove entries, or start workers. If the members have the memory, raise the quota with "
    .. "`holt member quota SIZE`, or with the option cluster.max_state_bytes of all voters (docs/run/full-state.md).",
  insecure = "Outside this machine holt needs --keys FILE (docs/run/security.md), or insecure = true where the network is safe.",
  internal = "A fault in holt. Please tell how it came about, with the message and what stands in the log.",
  invalid = "The message says which argument or option is wrong, and what is expected.",
  io = "Disk or network failed; the message has the system's error. After a failed write, restart the node: its disk is in doubt.",
  limit = "More was asked for than the node takes at a time; the message names the limit and its option. Wait, or raise it.",
  locked = "Of a lock or semaphore: others hold it; `wait = SECONDS` waits for it. Of a data directory: another process has it open. "
    .. "Stop that process, or give this node another directory. Of a journal: another program holds the write lock of its database; "
    .. "end that program's transaction, and the journal goes on.",
  max_peers = "Raise max_peers, or connect to another node of the bus: any node will do.",
  name_in_use = "Two nodes of one name are alive. Give one of them another --name.",
  needs_tls = "That node speaks TLS only. Start this one with --keys FILE; `holt keys issue NAME` makes the file.",
  no_certificate = "That node asks for a certificate. Start this one with --keys FILE; `holt keys issue NAME` makes the file.",
  no_memory = "The system has no memory left. End something, or give the node more. A member of a cluster then goes on by itself.",
  no_peer = "The node had no link, nor a peer it keeps events for. node:ready(timeout) waits for the links; then emit.",
  no_quorum = "No majority of the voters is in touch. Nothing was done. Start the missing members.",
  no_responder = "No node in reach serves this name. Start the one that does, and check the name.",
  no_tls = "That node does not speak TLS. Start it with --keys FILE too; while a cluster changes over, --accept-plain links with both.",
  not_found = "There is nothing of this name, hash or file. Check the spelling; where others have it, wait for them. "
    .. "A data directory that lacks a file may be on a disk that is not mounted: the message says what to do.",
  not_holt = "Another kind of server has that port. Check host and port; holt nodes talk to holt nodes only.",
  not_leader = "Another member leads. holt passes requests on by itself; ask it again when this is told to you.",
  not_subscribed = "Only a node that listens to an event has metadata there, and can stop listening. Call subscribe first.",
  option_conflict = "All members must agree on an object's codecs; the first write decided them. Give the same options here. "
    .. "A journal keeps the schema or codec that it was made with: leave the option out.",
  permission = "The user who runs the node may not do this. Check owner and mode of the file or folder, and whether the disk is mounted "
    .. "read-only; ports below 1024 are root's. From the API it means that the token is missing, or is not in the node's file of tokens. "
    .. "Nothing was changed.",
  protocol = "The other side sent what no holt of this version sends. Is it one? The message tells what was wrong; the link was closed.",
  remote_error = "The handler at the other node raised an error; the message has its text. Look for the fault in that handler.",
  replaced = "The same node has connected again; the older connection was closed. Nothing is lost.",
  revoked = "The cluster's authority has taken the certificate back. `holt keys issue NAME` makes a new one, if the node is to return.",
  rolled_back = "A data folder was replaced by an older copy of itself. Keep all folders; docs/run/backup.md says how to go on.",
  schema = "The value or the bytes do not fit the schema, or the schema itself is not in order; the message names the place.",
  schema_conflict = "Entries that are here could be read wrongly with this schema. Add fields in place of changing them; or let "
    .. "`holt journal check NEW.proto --db FOLDER` look at every entry: it names the first one concerned; --accept takes what reads all.",
  script_error = "The script raised an error; the message names file and line.",
  self_connect = "The node dialled its own address. Take it out of connect.",
  stalled = "The peer is alive but takes nothing: it is overloaded, paused or its handlers wait. Look at it there.",
  store_lost = "A remote map's store was wiped, or is an older copy. map:resume() goes on with what it has; map:clear() empties it.",
  stuck = "The run has used up its attempts, its code does not fit its records, or it has passed a limit. "
    .. "`holt workflow get NAME ID` says why; `holt workflow retry` or `holt workflow cancel` goes on.",
  timeout = "No answer in time. It may still have been done; ask again if doing it twice is harmless.",
  too_many_files = "The process or the system has no file descriptor left. Raise the limit (ulimit -n, LimitNOFILE=), or use fewer links.",
  too_large = "One event may have as many bytes as a frame, an entry of a journal max_entry_bytes (1 MiB). Send it in pieces, "
    .. "or send where it can be fetched.",
  unknown = "No answer came in time: it may have been done, or may yet be. err:outcome(timeout) waits for the answer.",
  unknown_host = "The name has no address. Check the spelling and the name server.",
  unreachable = "There is no way to that host. Check address, network and firewall. From node:close: err.undelivered "
    .. "events were not acknowledged; call node:ready before you emit, or raise drain_timeout.",
  unsupported = "Not with this build, transport or system; the message says what is missing.",
  wrong_authority = "The two nodes have certificates of different authorities. Issue both with the same folder of `holt keys`.",
  wrong_channel = "Only nodes of the same channel talk. Give both the same --channel.",
  wrong_kind = "An object of this name exists, of another kind. Give yours another name.",
  wrong_name = "A certificate is good for the node it names. Give the node that --name, or issue a certificate for its name.",
  wrong_secret = "Both nodes need the same secret: option cluster.secret, --secret-file FILE or HOLT_SECRET.",
  wrong_version = "Another holt is on the other side, or wrote the data directory. Bring both nodes to one version; start the newer one. "
    .. "For a call on a shared object: a member runs an older holt, or has been away since the others were updated.",
}
