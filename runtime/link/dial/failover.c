/* roam.c - see roam.h. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "link/link_impl.h"

void holt_links_set_dialer(struct holt_links *links, const struct holt_dialer_ops *ops, void *arg) {
  HOLT_ASSERT(links->config.is_client);
  links->roam = (struct holt_roam){.dialer = ops, .arg = arg};
}

const struct holt_links_config *holt_links_config(const struct holt_links *links) {
  return &links->config;
}

static void set_address(struct holt_peer *peer, const char *address) {
  free(peer->address);
  peer->address = holt_strdup(address);
}

bool holt__roam_dial(struct holt_peer *peer) {
  const struct holt_roam *roam = &peer->links->roam;
  uint64_t delay_ms;
  const char *address = roam->dialer->dial(roam->arg, &delay_ms);
  if (address != NULL) set_address(peer, address);
  peer->state = HOLT_PEER_WAITING;
  holt_timer_start(&peer->timer, delay_ms);
  return address != NULL;
}

void holt_links_dialled(struct holt_links *links, const char *address, struct holt_stream *stream,
                        const struct holt_err *err) {
  struct holt_peer *peer = holt__links_find_address(links, address);
  HOLT_ASSERT(peer != NULL);
  HOLT_ASSERT(peer->state == HOLT_PEER_WAITING);
  set_address(peer, address);
  links->roam.has_others = false;
  holt__peer_on_dialled(peer, stream, err);
}

uint64_t holt__roam_ended(struct holt_peer *peer, const struct holt_err *err) {
  const struct holt_roam *roam = &peer->links->roam;
  if (holt__link_is_ending(peer->link)) return 0;
  return roam->dialer->ended(roam->arg, err != NULL ? err : &(struct holt_err){0}, roam->has_others);
}

void holt__roam_forget(struct holt_links *links) {
  if (links->roam.dialer != NULL) links->roam.dialer->forget(links->roam.arg);
}

void holt_links_set_tag(struct holt_links *links, uint32_t tag) {
  links->roam.tag = tag;
}

uint32_t holt_link_tag(const struct holt_link *link) {
  return link->conn != NULL ? link->conn->tag : 0;
}

void holt_link_hold(struct holt_link *link, bool is_held) {
  if (link->conn == NULL || link->conn->is_held == is_held) return;
  link->conn->is_held = is_held;
  holt__conn_dirty(link->conn);
}

void holt_link_set_idle(struct holt_link *link, bool is_idle) {
  struct holt_conn *conn = link->conn;
  if (!holt_link_is_up(link) || conn->is_idle == is_idle) return;
  uint64_t now_ms = holt_env_now_ms(link->links->env);
  conn->is_idle = is_idle;
  if (!is_idle) conn->woken_ms = now_ms;
  holt__conn_watch(conn);
}

uint64_t holt_link_traffic(const struct holt_link *link) {
  uint64_t sum = 0;
  for (int lane = 0; lane < HOLT_LANE_COUNT; lane++)
    sum += link->in[lane].done + link->out[lane].base + link->out[lane].unacked.count;
  return sum;
}

void holt_links_dial_now(struct holt_links *links) {
  HOLT_LIST_EACH(&links->peers, node, next) holt_peer_hurry(HOLT_CONTAINER(node, struct holt_peer, node));
}

void holt_links_leave(struct holt_links *links, const struct holt_err *why) {
  struct holt_link *link = holt_links_first(links);
  HOLT_ASSERT(links->config.is_client);
  if (link == NULL || link->conn == NULL) return;
  links->roam.has_moved = true;
  holt__conn_say_bye(link->conn, "closed", "the client moves on to another member");
  if (link->conn != NULL) holt__conn_close(link->conn, why, true);
}

void holt_links_move(struct holt_links *links) {
  struct holt_err why;
  holt_err_set(&why, HOLT_ECLOSED, "the member is closing, or cannot serve this client");
  holt_links_leave(links, &why);
}

bool holt_links_has_moved(const struct holt_links *links) {
  return links->roam.has_moved;
}
