/* eviction.c - all links together take max_link_memory at most. Neither half can take from the other, so a
 * peer that sends large frames costs no events.
 *
 * One half is for messages in the buffers of links, each counted once for however many links
 * (resend/budget.c):
 * - The history (history.h) has only what the buffers leave of five eighths.
 * - From three quarters of it on, events for peers that are away are dropped, the oldest first. (Where
 *   `overflow` is "wait" or "error" they stay: the emitter waits or gets the error.)
 *   Calls that nobody waits for are dropped at silent peers. The connection may hold one, so it is cut.
 * - From seven eighths on, emitters wait for acknowledgements, as for a full window.
 * - Beyond it, connections of stalled peers (holt_link_is_stalled) are cut, the one that takes most first;
 *   they are away then.
 *
 * The other half is for the buffers of connections: frames that have come in part, kept payloads, and
 * control bytes to be sent. A batch of messages that the system does not take at once is not counted.
 * Nor is one frame of Raft to and from each member (connection/output.c).
 * - Beyond it, connections are cut: those whose frame does not move, the one silent for longest first; then
 *   the one with the largest buffers. */
#include "net/link/eviction.h"

#include "net/link/handshake/handshake.h"

/* No events are kept for a peer that has never acknowledged any. */
static void cut(struct holt_links *links, struct holt_conn *conn, const char *why) {
  struct holt_link *link = holt__handshake_link_of(conn);
  struct holt_err err;
  holt_err_set(&err, HOLT_ELIMIT, "the links of this node take too much memory (max_link_memory), and %s",
               why);
  holt__links_limited(links, HOLT_LIMIT_MEMORY, 1, holt__conn_stream(conn)->peer);
  holt__conn_close(conn, &err, false);
  if (link != NULL && !holt__link_has_acknowledged(link)) holt__link_part(link);
}

typedef uint64_t (*weigh_cb)(const struct holt_links *links, const struct holt_conn *conn);

/* Cut the connection for which `weigh` gives most. False: it gives 0 for all. */
static bool cut_first(struct holt_links *links, weigh_cb weigh, const char *why) {
  struct holt_conn *found = NULL;
  uint64_t most = 0;
  for (struct holt_conn *conn = NULL; (conn = holt__conns_next(links, conn)) != NULL;) {
    uint64_t weight = weigh(links, conn);
    if (weight <= most) continue;
    most = weight;
    found = conn;
  }
  if (found != NULL) cut(links, found, why);
  return found != NULL;
}

static uint64_t bytes_if_stalled(const struct holt_links *links, const struct holt_conn *conn) {
  const struct holt_link *link = holt__handshake_link_of(conn);
  (void)links;
  return link != NULL ? holt__link_stalled_bytes(link) : 0;
}

static uint64_t silence_in_frame(const struct holt_links *links, const struct holt_conn *conn) {
  uint64_t silence_ms = holt_env_now_ms(links->env) - holt__conn_activity(conn).heard_ms;
  return holt__conn_is_in_frame(conn) && silence_ms >= HOLT_STALLED_MS ? silence_ms : 0;
}

static uint64_t memory_of(const struct holt_links *links, const struct holt_conn *conn) {
  (void)links;
  return holt__conn_memory(conn);
}

static void evict_messages(struct holt_links *links) {
  for (struct holt_conn *conn; holt__budget_exceeds(links, 5) && holt__links_drop_abandoned(links, &conn);)
    if (conn != NULL) cut(links, conn, "this peer has taken nothing for a second");
  do {
    while (holt__budget_exceeds(links, 5) && holt__links_drop_oldest(links)) continue;
  } while (holt__budget_exceeds(links, 8) &&
           cut_first(links, bytes_if_stalled, "this peer has taken nothing for a second"));
}

static void evict_connections(struct holt_links *links) {
  while (holt__conns_memory(links) > holt__links_half_memory(links)) {
    if (cut_first(links, silence_in_frame,
                  "this peer has sent a part of a frame and then nothing for a second"))
      continue;
    if (!cut_first(links, memory_of, "this connection takes most")) return;
  }
}

void holt__links_evict(void *arg) {
  struct holt_links *links = arg;
  if (links->is_closed) return;
  evict_messages(links);
  evict_connections(links);
  if (!holt__budget_exceeds(links, 7)) holt__budget_wake_senders(links);
}
