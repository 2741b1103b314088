/* shed.c - all links together take max_link_memory at most. Neither half can take from the other, so a peer
 * that sends large frames costs no events.
 *
 * One half is for messages in the buffers of links, each counted once for however many links:
 * - extras for peers that are away (outage.h) have only what the others leave of five eighths.
 * - from three quarters of it on, events for peers that are away are dropped, the oldest first. (Where
 * `overflow` is "wait" or "error" they stay: the emitter waits or gets the error.)
 * - from seven eighths on, emitters wait for acknowledgements, as for a full window.
 * - beyond it, connections of stalled peers (holt_link_is_stalled) are cut, the one that takes most first;
 * they are away then. The other half is for the buffers of connections: frames that have come in part,
 * control bytes to be sent. (Not counted: a batch of messages that the system does not take at once.)
 * - beyond it, connections are cut: those whose frame does not move, the one silent for longest first; then
 * the one with the largest buffers. */
#include "link/link_impl.h"

#define SPANS 16 /* of the time since the oldest event, one such part is dropped at a time */

uint64_t holt_links_memory(const struct holt_links *links) {
  return links->load + links->buffers + holt__outage_memory(links);
}

static uint64_t half(const struct holt_links *links) {
  return links->config.max_link_memory / 2;
}

static uint64_t eighths(const struct holt_links *links, unsigned count) {
  return half(links) / 8 * count;
}

bool holt__links_are_short(struct holt_links *links, bool is_up, size_t len) {
  if (links->load + len <= eighths(links, is_up ? 7 : 6)) return false;
  links->is_short = true;
  return true;
}

static void tell_room(struct holt_links *links) {
  if (!links->is_short) return;
  links->is_short = false;
  holt_env_post(links->env, &links->room);
}

void holt__links_weigh(struct holt_links *links) {
  if (links->outage.log.count > 0)
    holt__outage_trim(links, links->load < eighths(links, 5) ? eighths(links, 5) - links->load : 0);
  if (links->load > eighths(links, 6))
    holt_env_post(links->env, &links->shed);
  else
    tell_room(links);
}

void holt__conn_weigh(struct holt_conn *conn) {
  struct holt_links *links = conn->links;
  if (conn->state == HOLT_CONN_CLOSED) return;
  uint64_t bytes = conn->in.len + conn->control.len + (conn->unsent > 2 * HOLT_OUT_BATCH ? conn->unsent : 0);
  bytes += holt__bulk_bytes(&conn->bulk);
  links->buffers += bytes - conn->buffers;
  conn->buffers = bytes;
  if (links->buffers > half(links)) holt_env_post(links->env, &links->shed);
}

/* False: nothing that waits for a peer that is away can be dropped. */
static bool drop_oldest(struct holt_links *links) {
  if (links->config.overflow != HOLT_OVERFLOW_DROP_OLDEST || !links->has_away_events) return false;
  uint64_t now = holt_env_now_ms(links->env), oldest_ms = UINT64_MAX;
  HOLT_LIST_EACH(&links->links, node, next) {
    struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    uint64_t first_ms = link->conn == NULL ? holt__link_oldest_ms(link) : UINT64_MAX;
    if (first_ms < oldest_ms) oldest_ms = first_ms;
  }
  links->has_away_events = oldest_ms != UINT64_MAX;
  if (!links->has_away_events) return false;
  uint64_t until_ms = oldest_ms + (now > oldest_ms ? (now - oldest_ms) / SPANS : 0);
  size_t count = 0;
  uint64_t events = 0;
  const struct holt_link *last = NULL;
  HOLT_LIST_EACH(&links->links, node, next) {
    struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    if (link->conn != NULL) continue;
    uint64_t dropped = link->dropped;
    count += holt__link_drop_until(link, until_ms, HOLT_ELIMIT);
    if (link->dropped > dropped) last = link;
    events += link->dropped - dropped;
  }
  if (last != NULL) holt__links_limited(links, HOLT_LIMIT_MEMORY, events, holt_link_label(last));
  return count > 0;
}

/* No events are kept for a peer that has never acknowledged any. */
static void cut(struct holt_conn *conn, const char *why) {
  struct holt_link *link = conn->link;
  struct holt_err err;
  holt_err_set(&err, HOLT_ELIMIT, "the links of this node take too much memory (max_link_memory), and %s",
               why);
  holt__links_limited(conn->links, HOLT_LIMIT_MEMORY, 1, conn->stream->peer);
  holt__conn_close(conn, &err, false);
  if (link != NULL && !link->has_acknowledged) holt__link_part(link);
}

/* Cut the connection for which `weigh` gives most. False: it gives 0 for all. */
static bool cut_first(struct holt_links *links, uint64_t (*weigh)(const struct holt_conn *conn),
                      const char *why) {
  struct holt_conn *found = NULL;
  uint64_t most = 0;
  HOLT_LIST_EACH(&links->conns, node, next) {
    struct holt_conn *conn = HOLT_CONTAINER(node, struct holt_conn, node);
    uint64_t weight = weigh(conn);
    if (weight <= most) continue;
    most = weight;
    found = conn;
  }
  if (found != NULL) cut(found, why);
  return found != NULL;
}

static uint64_t bytes_if_stalled(const struct holt_conn *conn) {
  uint64_t bytes = 0;
  bool is_stalled = false;
  for (int lane = 0; conn->link != NULL && lane < HOLT_LANE_COUNT; lane++) {
    bytes += holt__lane_out_bytes(&conn->link->out[lane]);
    is_stalled = is_stalled || holt_link_is_stalled(conn->link, (enum holt_lane)lane);
  }
  return is_stalled ? bytes : 0;
}

static uint64_t silence_in_frame(const struct holt_conn *conn) {
  uint64_t silence_ms = holt_env_now_ms(conn->links->env) - conn->heard_ms;
  const struct holt_writer *joined = conn->bulk.joined;
  bool is_in_frame = conn->in.len + joined[HOLT_BULK_RAFT].len + joined[HOLT_BULK_NUMBERED].len > 0;
  return is_in_frame && silence_ms >= HOLT_STALLED_MS ? silence_ms : 0;
}

static uint64_t buffers_of(const struct holt_conn *conn) {
  return conn->buffers;
}

void holt__links_shed(void *arg) {
  struct holt_links *links = arg;
  if (links->is_closed) return;
  do
    while (links->load > eighths(links, 5) && drop_oldest(links)) continue;
  while (links->load > half(links) &&
         cut_first(links, bytes_if_stalled, "this peer has taken nothing for a second"));
  while (links->buffers > half(links) &&
         (cut_first(links, silence_in_frame,
                    "this peer has sent a part of a frame and then nothing for a second") ||
          cut_first(links, buffers_of, "this connection takes most")))
    continue;
  if (links->load <= eighths(links, 7)) tell_room(links);
}
