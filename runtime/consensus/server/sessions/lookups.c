/* lookups.c - a member answers a lookup (clients/lookup.h), and copies each value from the state straight
 * into the client's channel. */
#include "consensus/clients/lookup.h"
#include "consensus/server/sessions/sessions_impl.h"
#include "net/link/rights.h"

struct found {
  size_t count;
  const struct holt_item *items[HOLT_LOOKUP_KEYS_MAX]; /* NULL: the key has no entry. */
};

/* Returns false if the client cannot read the object. `*out` is NULL if the object does not exist. */
static bool find_object(const struct holt__connection *conn, struct holt_reader *in,
                        const struct holt_object **out) {
  struct holt_cluster *cluster = conn->server->end.cluster;
  char name[256];
  uint8_t kind = holt_read_u8(in);
  holt_read_text8(in, name);
  struct holt_buf options = holt_read_sized(in);
  if (in->failed || name[0] == '\0') return false;
  if (!holt_cluster_has_state(cluster)) return false;
  if (!holt_link_may(conn->channel.link, HOLT_MAY_READ, name, strlen(name))) return false;
  const struct holt_object *object = holt_collections_find(holt_cluster_collections(cluster), name);
  *out = object;
  if (object == NULL) return true;
  if (object->kind != kind) return false;
  return options.len == 0 || holt_buf_is_equal(options, object->options);
}

/* Returns false if the member declines. */
static bool find_items(const struct holt__connection *conn, struct holt_buf question, struct found *found) {
  struct holt_reader in = holt_reader(question);
  const struct holt_object *object;
  holt_read_bytes(&in, HOLT_LOOKUP_HEAD_BYTES);
  if (!find_object(conn, &in, &object)) return false;
  size_t value_bytes = 0;
  found->count = 0;
  while (holt_reader_left(&in) > 0) {
    if (found->count == HOLT_LOOKUP_KEYS_MAX || value_bytes >= HOLT_LOOKUP_REPLY_BYTES) return false;
    struct holt_buf key = holt_read_sized(&in);
    if (in.failed) return false;
    const struct holt_item *item = object != NULL ? holt_tree_get(&object->tree, key) : NULL;
    if (item != NULL) value_bytes += item->value_len;
    found->items[found->count++] = item;
  }
  return true;
}

void holt_server_look_up(struct holt_server *s, uint64_t connection, uint64_t tag, struct holt_buf question) {
  struct holt__connection *conn = holt_map_get(&s->by_number, connection);
  struct holt_writer *out = holt__connection_reply(conn, tag);
  if (out == NULL) return;
  struct found found;
  if (!find_items(conn, question, &found)) {
    holt_write_u8(out, HOLT_LOOKUP_DECLINED);
    return;
  }
  holt_write_u8(out, HOLT_LOOKUP_ANSWERED);
  for (size_t i = 0; i < found.count; i++) {
    const struct holt_item *item = found.items[i];
    holt_write_u64(out, item != NULL ? item->revision : 0);
    holt_write_sized(out, item != NULL ? holt_item_value(item) : holt_buf(NULL, 0));
  }
}
