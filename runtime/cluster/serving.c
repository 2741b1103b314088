/* serving.c - see serving.h. */
#include <stdlib.h>
#include <string.h>

#include "cluster/peers/peers.h"
#include "cluster/serving.h"
#include "cluster/storage/storage.h"

enum { FIRST_VERSION = 3 }; /* of shared objects that has the sessions of clients */

struct holt__serving {
  uint64_t free_ms; /* when a tick last found the loop not held by the script */
};

void holt__serving_init(struct holt_cluster *c) {
  c->serving = holt_alloc(sizeof *c->serving);
  c->serving->free_ms = holt__cluster_now(c);
}

void holt__serving_free(struct holt_cluster *c) {
  free(c->serving);
}

void holt__serving_tick(struct holt_cluster *c) {
  if (!holt_env_is_held(c->env)) c->serving->free_ms = holt__cluster_now(c);
}

void holt__serving_skip(struct holt_cluster *c, uint64_t skipped_ms) {
  c->serving->free_ms += skipped_ms;
}

bool holt__serving_is_ailing(const struct holt_cluster *c) {
  const char *disk = holt__disk_state(c);
  if (strcmp(disk, "full") == 0 || strcmp(disk, "failed") == 0) return true;
  return holt__cluster_now(c) > c->serving->free_ms + c->config.election_ms;
}

static bool is_barred(struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->bars_us && holt__neighbour_is_ours(c, next)) return true;
  }
  return false;
}

int holt__serving_check(struct holt_cluster *c, struct holt_err *err) {
  if (holt_cluster_knows(c, FIRST_VERSION, err) != 0) {
    holt_err_prefix(err, "clients need version %d of shared objects", FIRST_VERSION);
    return err->code;
  }
  if (!is_barred(c)) return 0;
  return holt_err_set(err, HOLT_EDENIED, "the rules of its certificate do not let it write every object");
}

uint32_t holt__serving_load(struct holt_cluster *c) {
  struct holt_err err;
  struct holt_limit clients;
  holt_links_limit(c->links, HOLT_LIMIT_CLIENTS, &clients);
  if (clients.used >= clients.max || c->closing_ms) return 0;
  if (!holt_cluster_is_ready(c) || !holt_cluster_has_state(c)) return 0;
  if (holt__serving_is_ailing(c) || holt__serving_check(c, &err) != 0) return 0;
  return (uint32_t)clients.used + 1;
}
