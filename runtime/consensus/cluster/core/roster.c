/* roster.c - who has which session. The answers that a session keeps are in raft/sessions.c. */
#include "consensus/cluster/core/roster.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/rand.h"
#include "consensus/cluster/proxy.h"

enum { NAME_KEY_MAX = HOLT_NAME_MAX + 1 + 8 };

static uint64_t hash_of(const struct holt__enrolled *client) {
  uint64_t seed = holt_hash_u64(client->session ^ holt_hash_u64(client->id)) + client->has_subscribed;
  return holt_hash_bytes(seed, client->name, strlen(client->name));
}

bool holt_cluster_is_client_id(uint64_t id) {
  return id % 2 == 0;
}

/* The name, a zero byte and the id. */
static struct holt_buf name_key(const struct holt__enrolled *client, uint8_t out[NAME_KEY_MAX]) {
  size_t len = strlen(client->name) + 1;
  memcpy(out, client->name, len);
  holt_put_u64(out + len, client->id);
  return holt_buf(out, len + 8);
}

void holt__roster_free(struct holt__roster *roster) {
  size_t cursor = 0;
  uint64_t session;
  void *client;
  while (holt_map_next(&roster->by_session, &cursor, &session, &client)) free(client);
  holt_map_free(&roster->by_session);
  holt_map_free(&roster->by_id);
  holt_tree_clear(&roster->by_name);
  holt_sessions_free(&roster->sessions);
  *roster = (struct holt__roster){0};
}

static bool enrol(struct holt__roster *roster, uint64_t session, uint64_t id, const char *name,
                  bool has_subscribed) {
  if (session == 0 || id == 0 || !holt_cluster_is_client_id(id) || strlen(name) > HOLT_NAME_MAX) return false;
  if (holt_map_get(&roster->by_session, session) || holt_map_get(&roster->by_id, id)) return false;
  struct holt__enrolled *client = holt_alloc(sizeof *client);
  *client = (struct holt__enrolled){.session = session, .id = id, .has_subscribed = has_subscribed};
  snprintf(client->name, sizeof client->name, "%.64s", name);
  holt_map_set(&roster->by_session, session, client);
  holt_map_set(&roster->by_id, id, client);
  uint8_t key[NAME_KEY_MAX];
  holt_item_drop(holt_tree_put(&roster->by_name, holt_item_new(name_key(client, key), holt_buf(NULL, 0), 0)));
  roster->hash += hash_of(client);
  return true;
}

int holt__roster_open(struct holt__roster *roster, uint64_t index, uint64_t id, const char *name,
                      uint64_t *session) {
  const struct holt__enrolled *known = holt_map_get(&roster->by_id, id);
  *session = known ? known->session : index;
  if (known) return strcmp(known->name, name) == 0 ? 0 : HOLT_EINVAL;
  if (roster->by_session.count >= HOLT_CLUSTER_SESSIONS_MAX) return HOLT_ELIMIT;
  if (!enrol(roster, index, id, name, false)) return HOLT_EINVAL;
  holt_sessions_open(&roster->sessions, index);
  return 0;
}

void holt__roster_note(struct holt__roster *roster, uint64_t session, struct holt_buf command) {
  if (!holt_command_is_for(HOLT_CLUSTER_MODEL, command, HOLT_KIND_EMITTER)) return;
  struct holt__enrolled *client = holt_map_get(&roster->by_session, session);
  roster->hash -= hash_of(client);
  client->has_subscribed = true;
  roster->hash += hash_of(client);
}

void holt__roster_close(struct holt__roster *roster, uint64_t session, struct holt_collections *collections,
                        uint64_t index) {
  struct holt__enrolled *client = holt_map_remove(&roster->by_session, session);
  if (!client) return;
  if (client->has_subscribed) holt_collections_member_left(collections, index, client->id);
  holt_map_remove(&roster->by_id, client->id);
  uint8_t key[NAME_KEY_MAX];
  holt_item_drop(holt_tree_remove(&roster->by_name, name_key(client, key)));
  holt_sessions_close(&roster->sessions, session);
  roster->hash -= hash_of(client);
  roster->closes++;
  free(client);
}

static int by_session(const void *left, const void *right) {
  uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
  return a < b ? -1 : a > b;
}

/* The table of raft/sessions.c, then for each of its sessions {session, id u64, has subscribed u8, name}. */
void holt__roster_encode(const struct holt__roster *roster, struct holt_writer *out) {
  size_t count = 0, cursor = 0;
  uint64_t *sorted = holt_alloc((roster->by_session.count + 1) * sizeof *sorted);
  void *value;
  while (holt_map_next(&roster->by_session, &cursor, &sorted[count], &value)) count++;
  qsort(sorted, count, sizeof *sorted, by_session);
  holt_sessions_encode(&roster->sessions, out);
  for (size_t i = 0; i < count; i++) {
    const struct holt__enrolled *client = holt_map_get(&roster->by_session, sorted[i]);
    holt_write_u64(out, client->session);
    holt_write_u64(out, client->id);
    holt_write_u8(out, client->has_subscribed);
    holt_write_text8(out, client->name);
  }
  free(sorted);
}

int holt__roster_decode(struct holt__roster *roster, struct holt_reader *in) {
  if (holt_sessions_decode(&roster->sessions, in) != 0) return HOLT_EPROTOCOL;
  for (size_t left = holt_sessions_count(&roster->sessions); left > 0; left--) {
    char name[256];
    uint64_t session = holt_read_u64(in), id = holt_read_u64(in);
    bool has_subscribed = holt_read_u8(in) != 0;
    holt_read_text8(in, name);
    if (in->failed || !holt_sessions_has(&roster->sessions, session)) return HOLT_EPROTOCOL;
    if (!enrol(roster, session, id, name, has_subscribed)) return HOLT_EPROTOCOL;
  }
  return 0;
}
