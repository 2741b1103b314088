/* links.c - all that one node has to do with its neighbours: listeners, names, and what is to be flushed. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "link/link_impl.h"

struct listener {
  struct holt_list node;
  struct holt_transport_handle *handle;
};

struct holt_links_config holt_links_defaults(void) {
  return (struct holt_links_config){
      .channel = "holt",
      .timeout_ms = 60000,
      .ack_interval_ms = 1000,
      .buffer_timeout_ms = 900000,
      .buffer_max = 1000,
      .buffer_bytes = 16 * 1024 * 1024,
      .window_bytes = 4 * 1024 * 1024,
      .frame_max = HOLT_WIRE_FRAME_MAX,
      .max_peers = 1000,
      .max_away = 1000,
      .max_clients = 10000,
      .backoff_min_ms = 100,
      .backoff_max_ms = 30000,
      .overflow = HOLT_OVERFLOW_DROP_OLDEST,
      .max_handshakes = 800,
      .max_handshakes_per_host = 500,
      .handshake_rate = 1000,
      .handshake_rate_per_host = 500,
      .flood_rate = 2000,
      .handshake_timeout_ms = 10000,
      .max_link_memory = HOLT_LINK_MEMORY,
  };
}

void holt_links_widen_door(struct holt_links_config *config) {
  config->max_handshakes = 1600;
  config->max_handshakes_per_host = 1000;
  config->handshake_rate = 4000;
  config->handshake_rate_per_host = 2000;
}

/* --- Put-off work --------------------------------------------------------------------------------- */

static void flush(void *arg) {
  struct holt_links *links = arg;
  for (struct holt_list *node = holt_list_shift(&links->dirty); node != NULL;
       node = holt_list_shift(&links->dirty))
    holt__conn_flush(HOLT_CONTAINER(node, struct holt_conn, dirty));
}

void holt_links_flush(struct holt_links *links) {
  flush(links);
}

static void tell_room(void *arg) {
  struct holt_links *links = arg;
  if (links->ops->on_room != NULL) links->ops->on_room(links->arg);
}

static void tell_drops(void *arg) {
  struct holt_links *links = arg;
  for (struct holt_list *node; (node = holt_list_shift(&links->dropping)) != NULL;)
    holt__link_tell_drops(HOLT_CONTAINER(node, struct holt_link, of_dropping));
}

static void bury(void *arg) {
  struct holt_links *links = arg;
  HOLT_LIST_EACH(&links->dead, node, next) holt__conn_free(HOLT_CONTAINER(node, struct holt_conn, node));
}

static void free_doomed(void *arg) {
  struct holt_links *links = arg;
  for (struct holt_list *node; (node = holt_list_shift(&links->doomed)) != NULL;)
    holt__link_free(HOLT_CONTAINER(node, struct holt_link, of_doomed));
}

static void free_peer(struct holt_peer *peer) {
  holt_map_remove(&peer->links->peer_by_number, peer->number);
  holt_list_remove(&peer->link_node);
  holt_timer_stop(&peer->timer);
  free(peer->address);
  free(peer);
}

static void farewell(void *arg) {
  struct holt_links *links = arg;
  for (struct holt_list *node; (node = holt_list_shift(&links->ended)) != NULL;) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, node);
    struct holt_peer_notice notice = {.event = HOLT_PEER_CLOSE};
    if (links->ops->on_peer != NULL && !peer->is_hidden) links->ops->on_peer(links->arg, peer, &notice);
    free_peer(peer);
  }
}

void holt__links_tell(struct holt_peer *peer, const struct holt_peer_notice *notice) {
  struct holt_links *links = peer->links;
  if (peer->is_hidden) return;
  if (links->ops->on_peer != NULL && peer->state != HOLT_PEER_ENDED)
    links->ops->on_peer(links->arg, peer, notice);
}

/* --- Life ----------------------------------------------------------------------------------------- */

struct holt_links *holt_links_new(struct holt_env *env, const struct holt_links_config *config,
                                  const struct holt_links_ops *ops, void *arg) {
  struct holt_links *links = holt_alloc(sizeof *links);
  HOLT_ASSERT(config->id != 0 && config->boot != 0);
  links->env = env;
  links->transport = config->transport;
  links->config = *config;
  links->config.name = holt_strdup(config->name);
  links->config.channel = holt_strdup(config->channel);
  if (config->secret != NULL) links->secret = *config->secret;
  if (config->secret != NULL) links->config.secret = &links->secret;
  links->ops = ops;
  links->arg = arg;
  holt_list_init(&links->links);
  holt_list_init(&links->peers);
  holt_list_init(&links->clients);
  holt_list_init(&links->client_peers);
  holt_list_init(&links->judged);
  holt_list_init(&links->doomed);
  holt_list_init(&links->dropping);
  holt_list_init(&links->ended);
  holt_list_init(&links->conns);
  holt_list_init(&links->dirty);
  holt_list_init(&links->listeners);
  holt_post_init(&links->flush, flush, links);
  holt_post_init(&links->farewell, farewell, links);
  holt_post_init(&links->room, tell_room, links);
  holt_post_init(&links->drops, tell_drops, links);
  holt_post_init(&links->bury, bury, links);
  holt_list_init(&links->dead);
  holt_post_init(&links->doom, free_doomed, links);
  holt_post_init(&links->away, holt__links_bound_away, links);
  holt_post_init(&links->shed, holt__links_shed, links);
  holt__links_open_door(links);
  holt__links_idle_init(links);
  return links;
}

static void close_listeners(struct holt_links *links) {
  HOLT_LIST_EACH(&links->listeners, node, next) {
    struct listener *listener = HOLT_CONTAINER(node, struct listener, node);
    listener->handle->close(listener->handle);
    holt_list_remove(&listener->node);
    free(listener);
  }
}

static void close_conns(struct holt_links *links, const char *word, const char *why) {
  struct holt_err err;
  holt_err_set(&err, HOLT_ECLOSED, "%s", why);
  while (!holt_list_is_empty(&links->conns)) {
    struct holt_conn *conn = HOLT_CONTAINER(links->conns.next, struct holt_conn, node);
    holt__conn_say_bye(conn, word, why);
    holt__conn_close(conn, &err, true);
  }
}

void holt_links_close(struct holt_links *links, bool for_good) {
  if (links->is_closed) return;
  links->is_closed = true;
  holt_upkeep_stop(&links->upkeep);
  holt_timer_stop(&links->limit_timer);
  close_listeners(links);
  holt__roam_forget(links);
  close_conns(links, for_good ? HOLT_WORD_LEFT : "closed", "the node is leaving");
  while (!holt_list_is_empty(&links->links))
    holt__link_free(HOLT_CONTAINER(links->links.next, struct holt_link, node));
  while (!holt_list_is_empty(&links->clients))
    holt__link_free(HOLT_CONTAINER(links->clients.next, struct holt_link, node));
}

void holt_links_disconnect(struct holt_links *links) {
  HOLT_LIST_EACH(&links->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, node);
    if (*peer->address == '\0') continue;
    holt__peer_detach(peer); /* its link lives on, in case the other side dials */
  }
  holt__roam_forget(links);
  close_conns(links, "closed", "the node disconnected");
}

void holt_links_free(struct holt_links *links) {
  if (links == NULL) return;
  static const struct holt_links_ops silent = {0};
  links->ops = &silent;
  holt_links_close(links, false);
  farewell(links);
  bury(links);
  holt_post_cancel(&links->bury);
  holt_post_cancel(&links->doom);
  holt_post_cancel(&links->flush);
  holt_post_cancel(&links->farewell);
  holt_post_cancel(&links->room);
  holt_post_cancel(&links->drops);
  holt_post_cancel(&links->away);
  holt_post_cancel(&links->shed);
  holt_timer_stop(&links->limit_timer);
  holt_map_free(&links->by_name);
  holt_map_free(&links->peer_by_number);
  holt__door_free(&links->door);
  holt_writer_free(&links->out);
  free((char *)(uintptr_t)links->config.name);
  free((char *)(uintptr_t)links->config.channel);
  holt_secret_wipe(&links->secret);
  free(links);
}

/* --- Listening, dialling, looking ----------------------------------------------------------------- */

static void on_accept(void *arg, struct holt_stream *stream) {
  struct holt_links *links = arg;
  struct holt_door_pass pass = {0};
  if (holt__links_admit(links, stream, &pass)) holt__conn_new(links, stream, NULL)->pass = pass;
}

int holt_links_listen(struct holt_links *links, const char *address, char actual[128], struct holt_err *err) {
  if (links->is_closed) return holt_err_code(err, HOLT_ECLOSED);
  if (links->config.is_client)
    return holt_err_set(err, HOLT_EUNSUPPORTED,
                        "a client does not listen: leave out the address, or make the node a member");
  links->has_met = true;
  struct listener *listener = holt_alloc(sizeof *listener);
  int rc = links->transport->ops->listen(links->transport, address, on_accept, links, &listener->handle,
                                         actual, err);
  if (rc != 0) {
    free(listener);
    return rc;
  }
  holt_list_push(&links->listeners, &listener->node);
  return 0;
}

struct holt_peer *holt__links_find_address(struct holt_links *links, const char *address) {
  HOLT_LIST_EACH(&links->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, node);
    if (peer->is_hidden || holt__link_is_ending(peer->link)) continue;
    if (links->config.is_client || strcmp(peer->address, address) == 0) return peer;
  }
  return NULL;
}

static struct holt_peer *dial_new(struct holt_links *links, const char *address) {
  links->has_met = true;
  struct holt_link *kept = links->config.is_client ? holt_links_first(links) : NULL; /* it has one link */
  struct holt_peer *peer = holt__peer_new(links, kept != NULL ? kept : holt__link_new(links, false), address);
  if (links->config.is_client)
    holt__roam_dial(peer);
  else
    holt__peer_dial(peer);
  return peer;
}

int holt_links_connect(struct holt_links *links, const char *address, struct holt_peer **out,
                       struct holt_err *err) {
  if (links->is_closed) return holt_err_code(err, HOLT_ECLOSED);
  bool is_new_choice = links->config.is_client && links->roam.dialer->add(links->roam.arg, address);
  *out = holt__links_find_address(links, address);
  if (*out != NULL && is_new_choice && (*out)->delay_ms > 0) holt_peer_hurry(*out);
  if (*out == NULL) *out = dial_new(links, address);
  (*out)->is_met = false;
  holt__seeds_start(*out);
  return 0;
}

void holt_links_meet(struct holt_links *links, const char *name, const char *address) {
  if (links->is_closed) return;
  struct holt_peer *peer = holt__links_find_address(links, address);
  if (peer == NULL) {
    peer = dial_new(links, address);
    peer->is_met = true;
  }
  snprintf(peer->met_name, sizeof peer->met_name, "%s", name);
  peer->met_ms = holt_env_now_ms(links->env);
}

bool holt_links_is_client(const struct holt_links *links) {
  return links->config.is_client;
}

uint32_t holt_links_frame_max(const struct holt_links *links) {
  return links->config.frame_max;
}

uint64_t holt_links_unacknowledged(const struct holt_links *links) {
  uint64_t count = 0;
  HOLT_LIST_EACH(&links->links, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    if (!holt_link_is_up(link)) continue;
    for (int lane = 0; lane < HOLT_LANE_COUNT; lane++) count += holt__lane_out_count(&link->out[lane]);
  }
  HOLT_LIST_EACH(&links->clients, node, next)
    count += holt__clients_owed(HOLT_CONTAINER(node, struct holt_link, node));
  return count;
}

/* The first link from `node` on that was not closed. */
static struct holt_link *living_from(struct holt_links *links, struct holt_list *node) {
  for (;; node = node->next) {
    if (node == &links->links) node = links->clients.next;
    if (node == &links->clients) return NULL;
    struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    if (!holt__link_is_ending(link)) return link;
  }
}

struct holt_link *holt_links_first(struct holt_links *links) {
  return living_from(links, links->links.next);
}

struct holt_link *holt_links_next(struct holt_links *links, struct holt_link *link) {
  return living_from(links, link->node.next);
}

static struct holt_peer *peer_at(struct holt_links *links, struct holt_list *node) {
  for (;; node = node->next) {
    if (node == &links->peers) node = links->client_peers.next;
    if (node == &links->client_peers) return NULL;
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, node);
    if (!peer->is_hidden) return peer;
  }
}

struct holt_peer *holt_links_first_peer(struct holt_links *links) {
  return peer_at(links, links->peers.next);
}

struct holt_peer *holt_links_next_peer(struct holt_links *links, struct holt_peer *peer) {
  HOLT_ASSERT(peer->state != HOLT_PEER_ENDED);
  return peer_at(links, peer->node.next);
}

struct holt_peer *holt_links_find_peer(const struct holt_links *links, uint64_t number) {
  return holt_map_get(&links->peer_by_number, number);
}
