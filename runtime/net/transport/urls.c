/* urls.c - TCP, with a second transport for the addresses that are URLs. */
#include <stdlib.h>
#include <strings.h>

#include "base/mem.h"
#include "net/transport/transport_impl.h"
#include "net/transport/websocket.h"

struct with_urls {
  struct holt_transport transport;
  struct holt_transport *urls;
};

bool holt_address_is_url(const char *address) {
  return strncasecmp(address, "ws://", 5) == 0 || strncasecmp(address, "wss://", 6) == 0;
}

static struct holt_transport_handle *dial(struct holt_transport *transport, const char *address,
                                          holt_dial_cb cb, void *arg) {
  struct holt_transport *urls = ((struct with_urls *)transport)->urls;
  if (holt_address_is_url(address)) return urls->ops->dial(urls, address, cb, arg);
  return holt__socket_dial(transport, address, cb, arg);
}

static bool is_safe(const struct holt_transport *transport, const char *address) {
  (void)transport;
  return holt_address_is_local(address);
}

static void free_both(struct holt_transport *transport) {
  holt_transport_free(((struct with_urls *)transport)->urls);
  free(transport);
}

static const struct holt_transport_ops ops = {.name = "tcp",
                                              .has_host_names = true,
                                              .listen = holt__socket_listen,
                                              .dial = dial,
                                              .is_safe = is_safe,
                                              .free = free_both};

struct holt_transport *holt_transport_with_urls(struct holt_env *env, struct holt_transport *urls) {
  struct with_urls *t = holt_alloc(sizeof *t);
  *t = (struct with_urls){.transport = {.ops = &ops, .env = env}, .urls = urls};
  return &t->transport;
}
