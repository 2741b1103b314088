/* flow.c - flow control: when a sender has to wait for a link, and when this side acknowledges.
 *
 * - A lane whose window is full is *choked*. Senders wait for on_room, which follows an acknowledgement.
 * - A lane that has been choked for HOLT_STALLED_MS is *stalled*. Senders go on without it.
 * - The remote reports progress: that time begins anew, as after an acknowledgement.
 * - The remote is absent: `overflow` says whether a sender waits for a full buffer. */
#include "base/assert.h"
#include "base/bounds.h"
#include "base/cold.h"
#include "net/link/outage.h"
#include "net/link/remote/remote_impl.h"

/* Waiting for one peer after another that never acknowledges anything would hold up all the others for ever:
 * once one has stalled, the next get a quarter of the time. */
#define NEWCOMERS_MS 10000
/* A report of progress ends after so many relays, or it would circle in a loop of nodes that wait. */
#define PROGRESS_HOPS_MAX 8
/* A report lasts so much longer for each relay. When the reports end, the link next to their source stalls
 * first, and the other listeners behind the relays lose nothing. */
#define PROGRESS_HOP_MS 250

/* --- Stalls -------------------------------------------------------------------------------------------- */

static uint64_t stall_timeout_ms(const struct holt_link *link) {
  uint64_t stalled_ms = link->links->remotes->newcomer_stalled_ms;
  if (link->has_acknowledged || stalled_ms == 0) return HOLT_STALLED_MS;
  bool is_recent = holt_env_now_ms(link->links->env) < stalled_ms + NEWCOMERS_MS;
  return is_recent ? HOLT_STALLED_MS / 4 : HOLT_STALLED_MS;
}

void holt__link_note_stall(struct holt_link *link) {
  bool is_choked = false;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++)
    is_choked = is_choked || link->choked_since_ms[HOLT_NUMBERED[i]] != 0;
  if (is_choked && !link->has_acknowledged)
    link->links->remotes->newcomer_stalled_ms = holt_env_now_ms(link->links->env) | 1;
}

static void on_stalled(void *arg) {
  struct holt_link *link = arg;
  uint64_t now = holt_env_now_ms(link->links->env);
  if (holt__link_stalled_bytes(link) > 0) holt__link_note_stall(link);
  link->waiting = 0;
  holt_env_post(link->links->env, &link->links->room); /* senders go on without this link */
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {   /* another lane may have been choked later */
    uint64_t due = link->choked_since_ms[HOLT_NUMBERED[i]] + link->stall_ms;
    if (link->choked_since_ms[HOLT_NUMBERED[i]] != 0 && due > now &&
        !holt_timer_is_active(&link->stall_timer))
      holt_timer_start(&link->stall_timer, due - now);
  }
}

/* The lane of a present peer has no credit: note since when. */
static void choke(struct holt_link *link, enum holt_lane lane) {
  link->waiting |= 1u << lane;
  if (link->choked_since_ms[lane] != 0) return;
  link->choked_since_ms[lane] = holt_env_now_ms(link->links->env) + 1; /* 0 means: not choked */
  if (lane == HOLT_LANE_BUS) link->bus_choked_ms = holt_env_now_ms(link->links->env);
  if (lane == HOLT_LANE_CALL)
    holt__conn_ping(link->conn); /* the remote processes calls on arrival: ask for the acknowledgement now */
  if (holt_timer_is_active(&link->stall_timer)) return;
  link->stall_ms = stall_timeout_ms(link);
  holt_timer_start(&link->stall_timer, link->stall_ms + 1);
}

static void unchoke(struct holt_link *link) {
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++)
    if (!holt_link_is_up(link) || holt__resend_has_credit(link->resend, HOLT_NUMBERED[i], 1))
      link->choked_since_ms[HOLT_NUMBERED[i]] = 0;
}

bool holt_link_is_choked(struct holt_link *link, enum holt_lane lane) {
  if (!holt_link_is_up(link) || holt__resend_cost(link->resend, lane) <= holt__resend_window(link->resend))
    return false;
  choke(link, lane);
  return true;
}

bool holt_link_is_stalled(const struct holt_link *link, enum holt_lane lane) {
  uint64_t since = link->choked_since_ms[lane];
  uint64_t now = holt_env_now_ms(link->links->env);
  return since != 0 && holt_link_is_up(link) && now >= since + link->stall_ms;
}

uint64_t holt_link_choked_ms(const struct holt_link *link) {
  if (link->choked_since_ms[HOLT_LANE_BUS] == 0 || holt_link_is_stalled(link, HOLT_LANE_BUS)) return 0;
  return holt_env_now_ms(link->links->env) - link->bus_choked_ms;
}

uint64_t holt__link_stalled_bytes(const struct holt_link *link) {
  uint64_t bytes = 0;
  bool is_stalled = false;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    bytes += holt__resend_bytes(link->resend, HOLT_NUMBERED[i]);
    is_stalled = is_stalled || holt_link_is_stalled(link, HOLT_NUMBERED[i]);
  }
  return is_stalled ? bytes : 0;
}

/* --- Sending ------------------------------------------------------------------------------------------- */

/* The remote acknowledges so little only after its interval. */
static bool has_little_open(const struct holt_link *link, enum holt_lane lane) {
  return holt__resend_cost(link->resend, lane) < holt__resend_window(link->resend) / HOLT_ACKS_PER_WINDOW;
}

/* A message as large as the window needs an empty lane. Without a ping, the periodic messages of the bus
 * could keep the lane from ever being empty. */
static HOLT_COLD int refuse_present(struct holt_link *link, enum holt_lane lane, bool has_memory) {
  bool needs_ack = !has_memory || !link->has_acknowledged || has_little_open(link, lane);
  if (needs_ack && link->choked_since_ms[lane] == 0) holt__conn_ping(link->conn); /* acknowledge now */
  choke(link, lane);
  return holt_link_is_stalled(link, lane) ? HOLT_ESTALLED : HOLT_EAGAIN;
}

static HOLT_COLD int room_if_absent(struct holt_link *link, enum holt_lane lane, size_t len) {
  struct holt_links *links = link->links;
  if (links->config.overflow == HOLT_OVERFLOW_DROP_OLDEST || link->is_client) return 0;
  if (holt__link_is_vacant(link) || link->is_dismissed || link->is_replaced) return 0;
  bool is_full = holt__resend_is_full(link->resend, lane, len);
  bool has_memory = !holt__budget_is_short(links, false, len);
  if (!is_full && has_memory) return 0;
  if (!has_memory) holt__links_limited(links, HOLT_LIMIT_MEMORY, 1, holt_link_label(link));
  if (links->config.overflow == HOLT_OVERFLOW_ERROR) return HOLT_EFULL;
  if (!is_full) return HOLT_EAGAIN;
  link->waiting |= 1u << lane;
  return HOLT_EAGAIN;
}

int holt_link_room(struct holt_link *link, enum holt_lane lane, size_t len) {
  if (!holt_link_is_up(link)) return room_if_absent(link, lane, len);
  bool has_memory =
      holt__resend_cost(link->resend, lane) == 0 || !holt__budget_is_short(link->links, true, len);
  return holt__resend_has_credit(link->resend, lane, len) && has_memory
             ? 0
             : refuse_present(link, lane, has_memory);
}

bool holt_link_is_nearly_empty(struct holt_link *link, enum holt_lane lane, size_t len) {
  if (!holt_link_is_up(link) || holt__budget_is_short(link->links, true, len)) return false;
  return has_little_open(link, lane);
}

bool holt_link_has_spare_room(const struct holt_link *link, size_t len) {
  if (!holt_link_is_up(link) || !holt__budget_has_spare(link->links, len)) return false;
  return holt__resend_cost(link->resend, HOLT_LANE_CALL) + len <= holt__resend_window(link->resend) / 8 * 5;
}

bool holt_link_hoards_calls(struct holt_link *link) {
  if (!holt__budget_exceeds(link->links, 2)) return false;
  return holt__resend_lag_ms(link->resend, HOLT_LANE_CALL) >
         link->links->config.ack_interval_ms + HOLT_STALLED_MS;
}

/* Tell those who wait as soon as there is any room: an acknowledgement covers many messages, so this is not
 * done for each single one. Waiting for more room than that could wait for ever, when the other side waits
 * for us. */
void holt__link_room_changed(struct holt_link *link) {
  unchoke(link);
  if (link->waiting == 0) return;
  bool is_up = holt_link_is_up(link),
       waits = link->links->config.overflow == HOLT_OVERFLOW_WAIT && !link->is_client;
  unsigned still = 0;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    enum holt_lane lane = HOLT_NUMBERED[i];
    if ((link->waiting & 1u << lane) == 0) continue;
    bool is_full = is_up ? !holt__resend_has_credit(link->resend, lane, 1)
                         : waits && holt__resend_is_full(link->resend, lane, 1);
    if (is_full) still |= 1u << lane;
    if (is_full && is_up)
      choke(link, lane); /* more than a window may have been waiting when the link came up */
  }
  if (still == link->waiting) return;
  link->waiting = still;
  holt_env_post(link->links->env, &link->links->room);
}

static HOLT_COLD void keep_for_absent(struct holt_link *link, enum holt_lane lane, struct holt_msg *msg) {
  bool is_earlier = link->connects > 0 && msg->born_ms < link->absent_since_ms;
  holt__resend_keep(link->resend, lane, msg, is_earlier);
}

void holt_link_send(struct holt_link *link, enum holt_lane lane, struct holt_msg *msg) {
  HOLT_ASSERT(holt_lane_is_numbered(lane));
  if (link->state == HOLT_LINK_DOOMED && msg->type == HOLT_WIRE_EVENT) return;
  if (!holt_link_is_up(link)) {
    keep_for_absent(link, lane, msg);
    return;
  }
  holt__resend_push(link->resend, lane, msg);
  holt__conn_wake(link->conn);
}

/* --- Acknowledgements ---------------------------------------------------------------------------------- */

void holt__link_on_ack(struct holt_link *link, const struct holt_ack *ack) {
  struct holt_links *links = link->links;
  uint64_t before = holt__resend_bytes(link->resend, ack->lane);
  int64_t count = holt__resend_on_ack(link->resend, ack);
  if (count < 0) {
    struct holt_err err;
    holt_err_set(&err, HOLT_EPROTOCOL, "%s acknowledged message %llu of lane %u, which is impossible",
                 link->name, (unsigned long long)ack->number, ack->lane);
    holt__conn_close(link->conn, &err, false);
    return;
  }
  if (count == 0) return;
  link->has_acknowledged = true;
  holt__throttle_answered(link->conn, (uint64_t)count);
  holt__budget_check(links);
  link->choked_since_ms[ack->lane] = 0; /* it takes something */
  if (ack->lane == HOLT_LANE_BUS) {
    uint64_t bytes = before - holt__resend_bytes(link->resend, HOLT_LANE_BUS);
    if (links->ops->on_credit != NULL) links->ops->on_credit(links->arg, link, bytes);
    holt__link_tell(link, &(struct holt_peer_notice){.event = HOLT_PEER_ACKNOWLEDGE, .number = ack->number});
  }
  holt__link_room_changed(link);
  if (link->conn != NULL && holt__resend_has_unsent(link->resend, ack->lane)) holt__conn_wake(link->conn);
}

void holt__link_on_progress(struct holt_link *link, unsigned lanes, unsigned hops) {
  struct holt_links *links = link->links;
  uint64_t since_ms = holt_env_now_ms(links->env) + 1 + holt_min(hops, PROGRESS_HOPS_MAX) * PROGRESS_HOP_MS;
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    enum holt_lane lane = HOLT_NUMBERED[i];
    if ((lanes & 1u << lane) == 0 || link->choked_since_ms[lane] == 0) continue;
    link->choked_since_ms[lane] = holt_max(link->choked_since_ms[lane], since_ms);
    if (!holt_timer_is_active(&link->stall_timer)) holt_timer_start(&link->stall_timer, link->stall_ms + 1);
  }
  if ((lanes & 1u << HOLT_LANE_BUS) == 0 || links->ops->on_progress == NULL) return;
  if (hops < PROGRESS_HOPS_MAX) links->ops->on_progress(links->arg, link, hops);
}

void holt_link_report_progress(struct holt_link *link, unsigned hops) {
  uint64_t now = holt_env_now_ms(link->links->env);
  if (!holt_link_is_up(link) || now < link->reported_ms + HOLT_PROGRESS_MS / 2) return;
  link->reported_ms = now;
  holt__conn_send_progress(link->conn, 1u << HOLT_LANE_BUS, hops);
}

uint64_t holt_link_oldest_open(const struct holt_link *link) {
  return holt_link_is_up(link) ? holt__resend_oldest_open(link->resend, HOLT_LANE_BUS) : 0;
}

bool holt_link_is_held_up(const struct holt_link *link) {
  return holt_link_is_up(link) && holt__resend_may_hold_up(link->resend, HOLT_LANE_BUS);
}

bool holt__link_has_acknowledged(const struct holt_link *link) {
  return link->has_acknowledged;
}

static bool holds_up_any(const struct holt_list *list) {
  HOLT_LIST_EACH(list, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    if (!holt_link_is_up(link)) continue;
    if (holt__resend_open_cost(link->resend, HOLT_LANE_BUS) > holt__resend_window(link->resend) / 2)
      return true;
  }
  return false;
}

bool holt_links_hold_up_sender(const struct holt_links *links) {
  return holds_up_any(&links->remotes->links) || holds_up_any(&links->remotes->clients);
}

void holt_link_consume(struct holt_link *link, enum holt_lane lane, uint64_t number) {
  if (!holt__resend_consume(link->resend, lane, number) || !holt_link_is_up(link)) return;
  if (holt__resend_ack_early(link->resend, lane)) holt__conn_wake(link->conn);
  if (!holt_timer_is_active(&link->ack_timer))
    holt_timer_start(&link->ack_timer, link->links->config.ack_interval_ms);
}

static void on_ack_timer(void *arg) {
  struct holt_link *link = arg;
  holt__resend_ack_all(link->resend);
  if (link->conn != NULL) holt__conn_wake(link->conn);
}

void holt__flow_init(struct holt_link *link) {
  holt_timer_init(&link->ack_timer, link->links->env, on_ack_timer, link);
  holt_timer_init(&link->stall_timer, link->links->env, on_stalled, link);
}

void holt_link_dismiss(struct holt_link *link) {
  link->is_dismissed = true;
  holt__link_room_changed(link);
}
