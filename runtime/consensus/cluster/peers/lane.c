/* lane.c - the messages of the core in the raft lane of a link.
 *
 * - Entries, commands and snapshots keep their order and wait their turn. Heartbeats, votes, reads and all
 *   answers pass them.
 * - The core takes entries for lost when a later heartbeat is answered without them. So it is told of each
 *   heartbeat that has passed something.
 * - The last heartbeat, or the last answer to one, is the link's pulse, which it repeats between large
 *   messages. Raft allows copies of any message.
 * - The link is down or full, or memory is short: the message is lost, and its sender repeats it. */
#include "consensus/cluster/peers/peers.h"
#include "net/link/failover.h"

enum { QUEUED_MIN_MS = 25, ENTRIES_WINDOW_BYTES = 4 << 20 };

/* What is under way may wait in the links, which cut connections at half of their memory. */
uint64_t holt__lane_window_max(const struct holt_cluster *c) {
  return holt_links_config(c->links)->max_link_memory / 8;
}

void holt__lane_set_windows(const struct holt_cluster *c, struct holt_raft_options *options) {
  uint64_t most = holt__lane_window_max(c);
  options->inflight_bytes = ENTRIES_WINDOW_BYTES;
  if (most < options->inflight_total_bytes) options->inflight_total_bytes = (uint32_t)most;
  if (most < options->snapshot_window_bytes) options->snapshot_window_bytes = (uint32_t)most;
}

static bool is_pulse(uint8_t type) {
  return type == HOLT_RAFT_HEARTBEAT || type == HOLT_RAFT_HEARTBEAT_REPLY;
}

/* TIMEOUT_NOW must find the entries there that were sent before it. */
static bool waits_its_turn(uint8_t type) {
  return type == HOLT_RAFT_APPEND || type == HOLT_RAFT_FORWARD || type == HOLT_RAFT_SNAPSHOT ||
         type == HOLT_RAFT_TIMEOUT_NOW;
}

void holt__lane_use_pieces(struct holt_cluster *c, struct holt__neighbour *next) {
  uint64_t queued_ms = c->config.election_ms / 8;
  holt_link_use_pieces(next->link, queued_ms < QUEUED_MIN_MS ? QUEUED_MIN_MS : (uint32_t)queued_ms);
}

void holt__lane_send(void *arg, const struct holt_raft_message *message, struct holt_buf bytes) {
  struct holt_cluster *c = arg;
  struct holt__neighbour *to = holt__neighbour_by_id(c, message->to);
  if (!to || !holt__outdated_allow_send(c, to, message->type)) return;
  if (waits_its_turn(message->type)) {
    /* News of a commit goes with the next write of the caller that waited for it. */
    bool may_wait = message->type == HOLT_RAFT_APPEND && message->count == 0 && !holt_env_is_held(c->env);
    (may_wait ? holt_link_post_with_next : holt_link_post_in_turn)(to->link, bytes);
    return;
  }
  holt_link_post(to->link, HOLT_WIRE_RAFT, bytes);
  if (message->type == HOLT_RAFT_HEARTBEAT) {
    holt_link_pulse(to->link, bytes, 2 * c->config.heartbeat_ms);
    if (holt_link_has_backlog(to->link)) to->is_overtaken = true;
  } else if (message->type == HOLT_RAFT_HEARTBEAT_REPLY) {
    holt_link_pulse(to->link, bytes, c->config.election_ms); /* the next heartbeat may take that long */
  }
}

static void note_pulse(struct holt_cluster *c, struct holt__neighbour *from) {
  if (!from->is_overtaken) return;
  from->is_overtaken = false;
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_OVERTAKEN, .id = from->id};
  holt__cluster_step(c, &event);
}

void holt__lane_receive(struct holt_cluster *c, struct holt_link *link, struct holt_buf bytes) {
  if (c->is_closed || !c->raft || c->state == STATE_FAILED) return;
  if (!holt__rights_allow_raft(c, link, bytes)) return;
  struct holt__neighbour *from = holt__neighbour_by_link(c, link);
  if (from && bytes.len > 0) {
    if (!holt__outdated_allow_receive(c, from, bytes.data[0])) return;
    if (is_pulse(bytes.data[0])) note_pulse(c, from);
  }
  holt_raft_driver_receive(&c->driver, bytes, holt__cluster_now(c));
  holt__cluster_after(c);
}
