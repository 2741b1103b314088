/* links.c - all that one node has to do with its neighbours: its settings, its listeners, and the life of the
 * modules below. core/core.h has their order. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/link/dial/dial.h"
#include "net/link/eviction.h"
#include "net/link/failover.h"
#include "net/link/idle.h"

struct holt__listener {
  struct holt__listener *next;
  struct holt_transport_handle *handle;
};

/* --- Settings ------------------------------------------------------------------------------------------ */

struct holt_links_config holt_links_defaults(void) {
  return (struct holt_links_config){
      .channel = "holt",
      .timeout_ms = 60000,
      .ack_interval_ms = 1000,
      .buffer_timeout_ms = 900000,
      .buffer_max = HOLT_ANY_COUNT,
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

/* Set the limits that follow from others. */
static void derive_limits(struct holt_links_config *config) {
  uint64_t least = config->frame_max;
  /* Who has set large buffers, and no limit for all, means to use them. */
  if (config->max_link_memory == HOLT_LINK_MEMORY && config->buffer_bytes > least)
    least = config->buffer_bytes;
  if (config->max_link_memory / 4 < least)
    config->max_link_memory = least < UINT64_MAX / 4 ? 4 * least : UINT64_MAX;
  uint64_t connections = (uint64_t)config->max_peers + config->max_handshakes;
  if (config->takes_clients) connections += config->max_clients;
  if (config->max_connections == 0)
    config->max_connections = connections < UINT32_MAX ? (uint32_t)connections : UINT32_MAX;
  if (config->max_connections_per_host == 0) config->max_connections_per_host = config->max_connections;
}

const struct holt_links_config *holt_links_config(const struct holt_links *links) {
  return &links->config;
}

uint32_t holt_links_frame_max(const struct holt_links *links) {
  return links->config.frame_max;
}

bool holt_links_has_secret(const struct holt_links *links) {
  return links->config.secret != NULL;
}

/* --- Listening ----------------------------------------------------------------------------------------- */

static void on_accept(void *links, struct holt_stream *stream) {
  holt__handshake_accept(links, stream);
}

int holt_links_listen(struct holt_links *links, const char *address, char actual[128], struct holt_err *err) {
  if (links->is_closed) return holt_err_code(err, HOLT_ECLOSED);
  if (links->config.is_client)
    return holt_err_set(err, HOLT_EUNSUPPORTED,
                        "a client does not listen: leave out the address, or make the node a member");
  links->has_met = true;
  struct holt__listener *listener = holt_alloc(sizeof *listener);
  int rc = links->transport->ops->listen(links->transport, address, on_accept, links, &listener->handle,
                                         actual, err);
  if (rc != 0) {
    free(listener);
    return rc;
  }
  struct holt__listener **last = &links->listeners;
  while (*last != NULL) last = &(*last)->next;
  *last = listener;
  links->is_listening = true;
  return 0;
}

void holt_links_accept(struct holt_links *links, struct holt_stream *stream) {
  HOLT_ASSERT(!links->is_closed);
  HOLT_ASSERT(!links->config.is_client);
  links->has_met = true;
  holt__handshake_accept(links, stream);
}

static void close_listeners(struct holt_links *links) {
  while (links->listeners != NULL) {
    struct holt__listener *listener = links->listeners;
    links->listeners = listener->next;
    listener->handle->close(listener->handle);
    free(listener);
  }
  links->is_listening = false;
}

/* --- Life ---------------------------------------------------------------------------------------------- */

static void tell_room(void *arg) {
  struct holt_links *links = arg;
  if (links->ops->on_room != NULL) links->ops->on_room(links->arg);
}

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
  derive_limits(&links->config);
  holt_post_init(&links->room, tell_room, links);
  holt_post_init(&links->eviction, holt__links_evict, links);
  holt__limits_init(links);
  holt__revisions_init(links);
  holt__budget_init(links);
  holt__conns_init(links);
  holt__peers_init(links);
  holt__remotes_init(links);
  holt__handshakes_init(links);
  holt__dials_init(links);
  holt__links_idle_init(links);
  return links;
}

static void close_conns(struct holt_links *links, const char *word, const char *why) {
  struct holt_err err;
  holt_err_set(&err, HOLT_ECLOSED, "%s", why);
  for (struct holt_conn *conn; (conn = holt__conns_next(links, NULL)) != NULL;) {
    holt__conn_say_bye(conn, word, why);
    holt__conn_close(conn, &err, true);
  }
}

void holt_links_disconnect(struct holt_links *links) {
  holt__dials_end(links);
  close_conns(links, "closed", "the node disconnected");
}

void holt_links_close(struct holt_links *links, bool for_good) {
  if (links->is_closed) return;
  links->is_closed = true;
  holt_upkeep_stop(&links->upkeep);
  holt__limits_stop(links);
  close_listeners(links);
  holt__dials_forget_members(links);
  close_conns(links, for_good ? HOLT_WORD_LEFT : "closed", "the node is leaving");
  holt__remotes_close(links);
}

void holt_links_free(struct holt_links *links) {
  if (links == NULL) return;
  static const struct holt_links_ops silent = {0};
  links->ops = &silent;
  holt_links_close(links, false);
  holt__peers_free(links);
  holt__dials_free(links);
  holt__conns_free(links);
  holt__handshakes_free(links);
  holt__remotes_free(links);
  holt__budget_free(links);
  holt__revisions_free(links);
  holt__limits_free(links);
  holt_post_cancel(&links->room);
  holt_post_cancel(&links->eviction);
  free((char *)(uintptr_t)links->config.name);
  free((char *)(uintptr_t)links->config.channel);
  holt_secret_wipe(&links->secret);
  free(links);
}
