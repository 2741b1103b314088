#include "link/core/ingress.h"

#include <arpa/inet.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rand.h"

#define TOKEN 1000 /* a bucket fills by `rate` of these a millisecond */

uint64_t holt__door_key(const char *place) {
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

void holt__door_init(struct holt_door *door, const struct holt_door_config *config, uint64_t now_ms) {
  *door = (struct holt_door){.config = *config};
  door->bucket = (struct holt_bucket){.tokens = (uint64_t)config->rate * TOKEN, .filled_ms = now_ms};
  holt_list_init(&door->idle);
}

void holt__door_free(struct holt_door *door) {
  size_t cursor = 0;
  uint64_t key;
  void *host;
  while (holt_map_next(&door->hosts, &cursor, &key, &host)) free(host);
  holt_map_free(&door->hosts);
}

/* NULL when every address in the table has a connection. */
static struct holt_door_host *find_host(struct holt_door *door, uint64_t key, uint64_t now_ms) {
  struct holt_door_host *host = holt_map_get(&door->hosts, key);
  if (host != NULL) return host;
  if (door->hosts.count >= HOLT_DOOR_HOSTS) {
    struct holt_list *oldest = holt_list_shift(&door->idle);
    if (oldest == NULL) return NULL;
    host = HOLT_CONTAINER(oldest, struct holt_door_host, idle);
    holt_map_remove(&door->hosts, host->key);
  } else {
    host = holt_alloc(sizeof *host);
    holt_list_init(&host->idle);
  }
  host->key = key;
  host->bucket =
      (struct holt_bucket){.tokens = (uint64_t)door->config.host_rate * TOKEN, .filled_ms = now_ms};
  holt_list_push(&door->idle, &host->idle);
  holt_map_set(&door->hosts, key, host);
  return host;
}

static void touch(struct holt_door *door, struct holt_door_host *host) {
  if (host->connections > 0) return;
  holt_list_remove(&host->idle);
  holt_list_push(&door->idle, &host->idle);
}

enum holt_link_limit holt__door_enter(struct holt_door *door, const char *place, uint64_t now_ms,
                                      struct holt_door_pass *pass) {
  const struct holt_door_config *config = &door->config;
  struct holt_door_host *host = find_host(door, holt__door_key(place), now_ms);
  if (host != NULL) touch(door, host);
  if (host != NULL) fill(&host->bucket, config->host_rate, now_ms);
  fill(&door->bucket, config->rate, now_ms);
  if (host != NULL && host->shaking >= config->handshakes_host_max) return HOLT_LIMIT_HOST_HANDSHAKES;
  if (host != NULL && host->bucket.tokens < TOKEN) return HOLT_LIMIT_HOST_RATE;
  if (door->connections >= config->connections_max) return HOLT_LIMIT_CONNECTIONS;
  if (host != NULL && host->connections >= config->connections_host_max) return HOLT_LIMIT_HOST_CONNECTIONS;
  if (door->shaking >= config->handshakes_max) return HOLT_LIMIT_HANDSHAKES;
  if (door->bucket.tokens < TOKEN) return HOLT_LIMIT_RATE;
  door->bucket.tokens -= TOKEN;
  door->connections++;
  door->shaking++;
  if (host != NULL) {
    host->bucket.tokens -= TOKEN;
    host->shaking++;
    if (host->connections++ == 0) holt_list_remove(&host->idle);
  }
  *pass = (struct holt_door_pass){.host = host, .is_in = true, .is_shaking = true};
  return HOLT_LIMIT_COUNT;
}

void holt__door_greeted(struct holt_door *door, struct holt_door_pass *pass) {
  if (!pass->is_shaking) return;
  pass->is_shaking = false;
  HOLT_ASSERT(door->shaking > 0);
  door->shaking--;
  if (pass->host == NULL) return;
  HOLT_ASSERT(pass->host->shaking > 0);
  pass->host->shaking--;
}

void holt__door_leave(struct holt_door *door, struct holt_door_pass *pass) {
  if (!pass->is_in) return;
  holt__door_greeted(door, pass);
  pass->is_in = false;
  HOLT_ASSERT(door->connections > 0);
  door->connections--;
  if (pass->host == NULL) return;
  HOLT_ASSERT(pass->host->connections > 0);
  if (--pass->host->connections == 0) holt_list_push(&door->idle, &pass->host->idle);
  pass->host = NULL;
}
