#include "net/link/core/ingress.h"

#include <arpa/inet.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rand.h"

#define TOKEN 1000 /* a bucket fills by `rate` of these a millisecond */

uint64_t holt__ingress_key(const char *place) {
  char host[64];
  const char *colon = strrchr(place, ':');
  bool is_bracketed = place[0] == '[';
  size_t len = colon == NULL ? strlen(place) : (size_t)(colon - place);
  if (is_bracketed && len >= 2) place++, len -= 2;
  if (len >= sizeof host) len = sizeof host - 1;
  memcpy(host, place, len);
  host[len] = '\0';
  uint8_t bytes[16];
  static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff}; /* IPv4 on a dual-stack socket */
  if (is_bracketed && inet_pton(AF_INET6, host, bytes) == 1 && memcmp(bytes, mapped, sizeof mapped) != 0)
    return holt_get_u64(bytes);
  const char *last = strrchr(host, ':'); /* "::ffff:1.2.3.4" counts as 1.2.3.4 */
  const char *name = last == NULL ? host : last + 1;
  return holt_hash_bytes(0, name, strlen(name));
}

static void fill(struct holt_bucket *bucket, uint32_t rate, uint64_t now_ms) {
  uint64_t most = (uint64_t)rate * TOKEN, elapsed_ms = now_ms - bucket->filled_ms;
  bucket->filled_ms = now_ms;
  bucket->tokens = elapsed_ms >= 1000 || bucket->tokens + elapsed_ms * rate > most
                       ? most
                       : bucket->tokens + elapsed_ms * rate;
}

void holt__ingress_init(struct holt_ingress *ingress, const struct holt_ingress_config *config,
                        uint64_t now_ms) {
  *ingress = (struct holt_ingress){.config = *config};
  ingress->bucket = (struct holt_bucket){.tokens = (uint64_t)config->rate * TOKEN, .filled_ms = now_ms};
  holt_list_init(&ingress->idle);
}

void holt__ingress_free(struct holt_ingress *ingress) {
  size_t cursor = 0;
  uint64_t key;
  void *host;
  while (holt_map_next(&ingress->hosts, &cursor, &key, &host)) free(host);
  holt_map_free(&ingress->hosts);
}

/* NULL when every address in the table has a connection. */
static struct holt_ingress_host *find_host(struct holt_ingress *ingress, uint64_t key, uint64_t now_ms) {
  struct holt_ingress_host *host = holt_map_get(&ingress->hosts, key);
  if (host != NULL) return host;
  if (ingress->hosts.count >= HOLT_INGRESS_HOSTS) {
    struct holt_list *oldest = holt_list_shift(&ingress->idle);
    if (oldest == NULL) return NULL;
    host = HOLT_CONTAINER(oldest, struct holt_ingress_host, idle);
    holt_map_remove(&ingress->hosts, host->key);
  } else {
    host = holt_alloc(sizeof *host);
    holt_list_init(&host->idle);
  }
  host->key = key;
  host->bucket =
      (struct holt_bucket){.tokens = (uint64_t)ingress->config.host_rate * TOKEN, .filled_ms = now_ms};
  holt_list_push(&ingress->idle, &host->idle);
  holt_map_set(&ingress->hosts, key, host);
  return host;
}

static void touch(struct holt_ingress *ingress, struct holt_ingress_host *host) {
  if (host->connections > 0) return;
  holt_list_remove(&host->idle);
  holt_list_push(&ingress->idle, &host->idle);
}

enum holt_link_limit holt__ingress_enter(struct holt_ingress *ingress, const char *place, uint64_t now_ms,
                                         struct holt_ingress_ticket *ticket) {
  const struct holt_ingress_config *config = &ingress->config;
  struct holt_ingress_host *host = find_host(ingress, holt__ingress_key(place), now_ms);
  if (host != NULL) touch(ingress, host);
  if (host != NULL) fill(&host->bucket, config->host_rate, now_ms);
  fill(&ingress->bucket, config->rate, now_ms);
  if (host != NULL && host->handshakes >= config->handshakes_host_max) return HOLT_LIMIT_HOST_HANDSHAKES;
  if (host != NULL && host->bucket.tokens < TOKEN) return HOLT_LIMIT_HOST_RATE;
  if (ingress->connections >= config->connections_max) return HOLT_LIMIT_CONNECTIONS;
  if (host != NULL && host->connections >= config->connections_host_max) return HOLT_LIMIT_HOST_CONNECTIONS;
  if (ingress->handshakes >= config->handshakes_max) return HOLT_LIMIT_HANDSHAKES;
  if (ingress->bucket.tokens < TOKEN) return HOLT_LIMIT_RATE;
  ingress->bucket.tokens -= TOKEN;
  ingress->connections++;
  ingress->handshakes++;
  if (host != NULL) {
    host->bucket.tokens -= TOKEN;
    host->handshakes++;
    if (host->connections++ == 0) holt_list_remove(&host->idle);
  }
  *ticket = (struct holt_ingress_ticket){.host = host, .is_in = true, .is_handshaking = true};
  return HOLT_LIMIT_COUNT;
}

void holt__ingress_established(struct holt_ingress *ingress, struct holt_ingress_ticket *ticket) {
  if (!ticket->is_handshaking) return;
  ticket->is_handshaking = false;
  HOLT_ASSERT(ingress->handshakes > 0);
  ingress->handshakes--;
  if (ticket->host == NULL) return;
  HOLT_ASSERT(ticket->host->handshakes > 0);
  ticket->host->handshakes--;
}

void holt__ingress_leave(struct holt_ingress *ingress, struct holt_ingress_ticket *ticket) {
  if (!ticket->is_in) return;
  holt__ingress_established(ingress, ticket);
  ticket->is_in = false;
  HOLT_ASSERT(ingress->connections > 0);
  ingress->connections--;
  if (ticket->host == NULL) return;
  HOLT_ASSERT(ticket->host->connections > 0);
  if (--ticket->host->connections == 0) holt_list_push(&ingress->idle, &ticket->host->idle);
  ticket->host = NULL;
}
