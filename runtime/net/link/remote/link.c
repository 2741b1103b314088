/* link.c - the states of a link, what is known of its remote, and the walks over all links. */
#include "base/state.h"
#include "net/link/failover.h"
#include "net/link/outage.h"
#include "net/link/remote/remote_impl.h"
#include "net/link/seeds.h"

#define TO(state) HOLT_TO(HOLT_LINK_##state)
static const unsigned MOVES[] = {
    [HOLT_LINK_AWAY] = TO(UP) | TO(LEFT) | TO(DOOMED),
    [HOLT_LINK_UP] = TO(AWAY) | TO(PARTED) | TO(DOOMED),
    [HOLT_LINK_PARTED] = TO(UP) | TO(LEFT) | TO(DOOMED),
    [HOLT_LINK_LEFT] = 0,
    [HOLT_LINK_DOOMED] = 0,
};

void holt__link_move(struct holt_link *link, enum holt_link_state to) {
  HOLT_MOVE(MOVES, link->state, to);
  HOLT_ASSERT(holt__link_is_ending(link) == !holt_list_is_empty(&link->of_doomed));
  if (to == HOLT_LINK_UP || to == HOLT_LINK_PARTED) HOLT_ASSERT(holt_link_is_up(link));
  if (to == HOLT_LINK_AWAY || to == HOLT_LINK_LEFT) HOLT_ASSERT(link->conn == NULL);
}

void holt__link_lose_connection(struct holt_link *link) {
  link->watched_ms = holt_link_watched_ms(link);
  link->conn = NULL;
  link->links->remotes->client_count -= link->is_client;
  if (link->state == HOLT_LINK_UP) holt__link_move(link, HOLT_LINK_AWAY);
}

uint64_t holt_link_watched_ms(const struct holt_link *link) {
  return link->conn != NULL ? holt__conn_watched_ms(link->conn) : link->watched_ms;
}

bool holt_link_is_up(const struct holt_link *link) {
  return link->conn != NULL && holt__conn_is_up(link->conn);
}

bool holt_link_is_left(const struct holt_link *link) {
  return link->state == HOLT_LINK_LEFT;
}

bool holt_link_has_parted(const struct holt_link *link) {
  return link->state == HOLT_LINK_PARTED || link->state == HOLT_LINK_LEFT;
}

bool holt_link_has_stopped(const struct holt_link *link) {
  return holt_link_has_parted(link) && !link->is_unlinked;
}

bool holt__link_is_dismissed(const struct holt_link *link) {
  return link->is_dismissed;
}

bool holt__link_is_ending(const struct holt_link *link) {
  return link->state == HOLT_LINK_LEFT || link->state == HOLT_LINK_DOOMED;
}

bool holt__link_is_away(const struct holt_link *link) {
  return link->state == HOLT_LINK_AWAY;
}

/* --- The remote ---------------------------------------------------------------------------------------- */

const char *holt_link_name(const struct holt_link *link) {
  return link->name;
}

uint64_t holt_link_boot(const struct holt_link *link) {
  return link->boot;
}

const struct holt_identity *holt_link_identity(const struct holt_link *link) {
  return link->identity;
}

bool holt_link_is_client(const struct holt_link *link) {
  return link->is_client;
}

bool holt_link_is_resumed(const struct holt_link *link) {
  return link->is_resumed;
}

bool holt_link_speaks_0_10(const struct holt_link *link) {
  return holt_link_is_up(link) && holt__conn_speaks_0_10(link->conn);
}

void holt_link_set_data(struct holt_link *link, void *data) {
  link->data = data;
}

void *holt_link_data(const struct holt_link *link) {
  return link->data;
}

struct holt_links *holt__links_of(const struct holt_link *link) {
  return link->links;
}

bool holt__link_was_up(const struct holt_link *link) {
  return link->connects > 0;
}

uint64_t holt__link_absent_since_ms(const struct holt_link *link) {
  return link->absent_since_ms;
}

uint64_t holt__link_last_connection(const struct holt_link *link) {
  return link->last_connection;
}

int holt__link_refusal(const struct holt_link *link) {
  return link->refusal;
}

void holt__link_set_refusal(struct holt_link *link, int code) {
  link->refusal = code;
}

/* --- Its connection ------------------------------------------------------------------------------------ */

struct holt_conn *holt__link_conn(const struct holt_link *link) {
  return link->conn;
}

void holt_link_near_host(const struct holt_link *link, char host[64]) {
  host[0] = '\0';
  if (!holt_link_is_up(link)) return;
  struct holt_stream *stream = holt__conn_stream(link->conn);
  if (stream->ops->near_host != NULL) stream->ops->near_host(stream, host);
}

uint32_t holt_link_frame_max(const struct holt_link *link) {
  return holt_link_is_up(link) ? holt__conn_greeting(link->conn)->hello.frame_max : 0;
}

bool holt_link_is_to_member(const struct holt_link *link) {
  return holt_link_is_up(link) && holt__conn_greeting(link->conn)->takes_clients;
}

uint32_t holt_link_tag(const struct holt_link *link) {
  return link->conn != NULL ? holt__conn_greeting(link->conn)->tag : 0;
}

void holt_link_hold(struct holt_link *link, bool is_held) {
  if (link->conn != NULL) holt__conn_hold(link->conn, is_held);
}

void holt_link_set_heartbeat(struct holt_link *link, enum holt_heartbeat heartbeat) {
  if (holt_link_is_up(link)) holt__conn_set_heartbeat(link->conn, heartbeat);
}

uint64_t holt_link_answer_ms(const struct holt_link *link) {
  return holt_link_is_up(link) ? holt__conn_answer_ms(link->conn) : 0;
}

uint64_t holt__link_redial_ms(const struct holt_link *link) {
  return link->redial_ms;
}

uint64_t holt__link_silence_ms(const struct holt_link *link) {
  return link->silence_ms;
}

bool holt__link_set_pace(struct holt_link *link, uint64_t redial_ms, uint64_t silence_ms) {
  if (link->redial_ms == redial_ms && link->silence_ms == silence_ms) return false;
  link->redial_ms = redial_ms;
  link->silence_ms = silence_ms;
  if (holt_link_is_up(link)) holt__conn_set_silence(link->conn, silence_ms);
  return true;
}

/* --- All links ----------------------------------------------------------------------------------------- */

/* The first link from `node` on that was not closed. */
static struct holt_link *living_from(struct holt_links *links, struct holt_list *node) {
  for (;; node = node->next) {
    if (node == &links->remotes->links) node = links->remotes->clients.next;
    if (node == &links->remotes->clients) return NULL;
    struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    if (!holt__link_is_ending(link)) return link;
  }
}

struct holt_link *holt_links_first(struct holt_links *links) {
  return living_from(links, links->remotes->links.next);
}

struct holt_link *holt_links_next(struct holt_links *links, struct holt_link *link) {
  return living_from(links, link->node.next);
}

struct holt_link *holt__links_walk(const struct holt_links *links, const struct holt_link *link) {
  struct holt_list *node = link == NULL ? links->remotes->links.next : link->node.next;
  return node == &links->remotes->links ? NULL : HOLT_CONTAINER(node, struct holt_link, node);
}

uint32_t holt__links_live(const struct holt_links *links) {
  uint32_t count = 0;
  HOLT_LIST_EACH(&links->remotes->links, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    count += link->conn != NULL && !holt__link_is_ending(link);
  }
  return count;
}

bool holt__links_are_single(const struct holt_links *links) {
  const struct holt__remotes *remotes = links->remotes;
  if (remotes->has_joined || !holt_list_is_empty(&remotes->clients)) return false;
  return remotes->links.next->next == &remotes->links;
}
