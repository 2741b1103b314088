/* away.c - disconnected nodes: how long their links are kept, and how long a closing node waits for them.
 *
 * - A node is away: its link is kept with the buffered events, for buffer_timeout unless this node dials it.
 * Beyond max_away, links whose handshake never finished are forgotten first, then the one that has been away
 * longest.
 * - It said goodbye and that no events need to be kept: it is forgotten at once, unless this node dials it.
 * - This node closes: it waits for nodes that may reconnect soon, then reports the events that are still
 *   unacknowledged.
 *
 * The links of clients have rules of their own: clients.c. */
#include <stdio.h>

#include "link/link_impl.h"
#include "link/outage.h"

#define HURRY_MS 200 /* a closing node dials at least this often */

bool holt__link_is_dialled(const struct holt_link *link) {
  HOLT_LIST_EACH(&link->peers, node, next)
    if (*HOLT_CONTAINER(node, struct holt_peer, link_node)->address != '\0') return true;
  return false;
}

uint32_t holt__links_live(const struct holt_links *links) {
  uint32_t count = 0;
  HOLT_LIST_EACH(&links->links, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    count += link->conn != NULL && !holt__link_is_ending(link);
  }
  return count;
}

/* --- Forgetting ----------------------------------------------------------------------------------- */

void holt__link_forget(struct holt_link *link, int why) {
  holt__link_drop_all(link, why);
  holt__link_tell_drops(link); /* while there are peers to report it to */
  holt__link_free(link);
}

/* Requests that its node cannot answer go back to their callers. */
static void return_calls(struct holt_link *link) {
  const struct holt_links *links = link->links;
  struct holt_lane_out *out = &link->out[HOLT_LANE_CALL];
  for (struct holt_msg *msg; (msg = holt__ring_shift(&out->unacked)) != NULL; holt_msg_release(msg))
    if (links->ops->on_dropped != NULL) links->ops->on_dropped(links->arg, link, msg, true);
  for (struct holt_msg *msg; (msg = holt__lane_out_shift(out)) != NULL; holt_msg_release(msg))
    if (links->ops->on_dropped != NULL) links->ops->on_dropped(links->arg, link, msg, false);
}

static void end(struct holt_link *link, enum holt_link_state state) {
  holt__link_enter(link, state);
  holt_list_push(&link->links->doomed, &link->of_doomed);
  holt_env_post(link->links->env, &link->links->doom);
}

void holt__link_doom(struct holt_link *link) {
  end(link, HOLT_LINK_DOOMED);
}

void holt__link_part(struct holt_link *link) {
  if (link->conn != NULL || holt__link_is_ending(link) || holt__link_is_dialled(link)) return;
  end(link, HOLT_LINK_LEFT);
  return_calls(link);
}

/* Prefer to forget a link that was never up; otherwise the one that has been away longer. */
static bool goes_first(const struct holt_link *link, const struct holt_link *other) {
  if ((link->connects == 0) != (other->connects == 0)) return link->connects == 0;
  return link->absent_since_ms < other->absent_since_ms;
}

void holt__links_bound_away(void *arg) {
  struct holt_links *links = arg;
  for (;;) {
    struct holt_link *first = NULL;
    uint32_t count = 0;
    HOLT_LIST_EACH(&links->links, node, next) {
      struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
      if (link->conn != NULL || holt__link_is_ending(link) || holt__link_is_dialled(link)) continue;
      count++;
      if (first == NULL || goes_first(link, first)) first = link;
    }
    if (count <= links->config.max_away) return;
    holt__link_forget(first, HOLT_EMAXPEERS);
  }
}

/* --- Closing with something left to send ---------------------------------------------------------- */

static uint64_t count_events(const struct holt_ring *ring, uint64_t max) {
  uint64_t count = 0;
  for (size_t i = 0; i < ring->count && count < max; i++)
    count += holt__ring_at(ring, i)->type == HOLT_WIRE_EVENT;
  return count;
}

/* Events for the node of this link that it has not acknowledged; stops counting at `max`. */
static uint64_t events_left(const struct holt_link *link, uint64_t max) {
  const struct holt_lane_out *out = &link->out[HOLT_LANE_BUS];
  uint64_t count = count_events(&out->unacked, max);
  return count < max ? count + count_events(&out->pending, max - count) : count;
}

bool holt_link_has_events(const struct holt_link *link) {
  return events_left(link, 1) > 0;
}

bool holt_link_is_for_us(const struct holt_link *link) {
  if (link->name[0] != '\0') return true;
  if (link->refused_why == HOLT_ESELF || link->refused_why == HOLT_ECHANNEL ||
      link->refused_why == HOLT_EVERSION || link->refused_why == HOLT_ESECRET)
    return false;
  HOLT_LIST_EACH(&link->peers, node, next)
    if (!HOLT_CONTAINER(node, struct holt_peer, link_node)->is_met) return true;
  return false;
}

static bool is_awaited(const struct holt_link *link, uint64_t patience_ms) {
  if (link->state != HOLT_LINK_AWAY || !holt_link_is_for_us(link)) return false;
  uint64_t absent_ms = holt_env_now_ms(link->links->env) - link->absent_since_ms;
  return absent_ms < patience_ms && events_left(link, 1) > 0;
}

bool holt_links_await(struct holt_links *links, uint64_t patience_ms) {
  HOLT_LIST_EACH(&links->links, node, next)
    if (is_awaited(HOLT_CONTAINER(node, struct holt_link, node), patience_ms)) return true;
  return false;
}

void holt_links_hurry(struct holt_links *links) {
  if (links->hurried_ms == 0) links->hurried_ms = holt_env_now_ms(links->env) | 1;
  HOLT_LIST_EACH(&links->conns, node, next) {
    struct holt_conn *conn = HOLT_CONTAINER(node, struct holt_conn, node);
    if (conn->state == HOLT_CONN_UP && (!conn->is_client || holt__clients_owed(conn->link) > 0))
      holt__conn_ping(conn);
  }
  HOLT_LIST_EACH(&links->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, node);
    if (peer->state != HOLT_PEER_WAITING || peer->delay_ms <= HURRY_MS) continue;
    if (!is_awaited(peer->link, UINT64_MAX)) continue;
    peer->delay_ms = HURRY_MS;
    holt_timer_start(&peer->timer, HURRY_MS);
  }
}

uint64_t holt_links_give_up(struct holt_links *links, char whom[HOLT_WHOM_MAX]) {
  uint64_t total = 0;
  unsigned others = 0;
  const char *first = NULL;
  HOLT_LIST_EACH(&links->links, node, next) {
    struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    uint64_t count =
        holt__link_is_ending(link) || !holt_link_is_for_us(link) ? 0 : events_left(link, UINT64_MAX);
    if (count == 0) continue;
    if (first == NULL)
      first = holt_link_label(link);
    else
      others++;
    total += count;
    link->dropped += count;
    link->dropped_untold += count;
    link->dropped_why = HOLT_ECLOSED;
    holt__link_tell_drops(link);
  }
  if (others > 0)
    snprintf(whom, HOLT_WHOM_MAX, "'%.120s' and %u more", first, others);
  else if (first != NULL)
    snprintf(whom, HOLT_WHOM_MAX, "'%.120s'", first);
  return total;
}

bool holt_links_is_alone(const struct holt_links *links) {
  return !links->has_met;
}

bool holt_links_is_leaf(const struct holt_links *links) {
  return !links->has_joined && holt_list_is_empty(&links->clients) && holt_list_is_empty(&links->listeners) &&
         links->links.next->next == &links->links;
}
