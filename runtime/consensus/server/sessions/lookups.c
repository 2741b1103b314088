/* lookups.c - a member answers a lookup (clients/lookup.h), and copies each value from the state straight
 * into the client's channel. */
#include "consensus/clients/lookup.h"
#include "consensus/server/sessions/sessions_impl.h"
#include "net/link/rights.h"
#include "objects/collections/turns.h"

struct lookup {
  struct holt_cluster *cluster;
  char name[256];
  const struct holt_object *object; /* An empty one if it does not exist. */
  struct holt_reader keys;
};

/* Read the head of the question from `keys`. Returns false if the client cannot read the object. */
static bool find_object(const struct holt__connection *conn, struct lookup *lookup) {
  static const struct holt_object absent;
  struct holt_reader *in = &lookup->keys;
  const char *name = lookup->name;
  uint8_t kind = holt_read_u8(in);
  holt_read_text8(in, lookup->name);
  struct holt_buf options = holt_read_sized(in);
  if (in->failed || name[0] == '\0') return false;
  if (!holt_cluster_has_state(lookup->cluster)) return false;
  if (!holt_link_may(conn->channel.link, HOLT_MAY_READ, name, strlen(name))) return false;
  const struct holt_object *object = holt_collections_find(holt_cluster_collections(lookup->cluster), name);
  lookup->object = object != NULL ? object : &absent;
  if (object == NULL) return true;
  if (object->kind != kind) return false;
  return options.len == 0 || holt_buf_is_equal(options, object->options);
}

static void write_cluster_revision(const struct lookup *lookup, struct holt_writer *out) {
  holt_write_u64(out, holt_collections_revision(holt_cluster_collections(lookup->cluster)));
}

/* What an update must know of a key, besides its value. */
static void write_flags(const struct lookup *lookup, struct holt_buf key, bool has_entry,
                        struct holt_writer *out) {
  const struct holt_collections *collections = holt_cluster_collections(lookup->cluster);
  struct holt_turn turn;
  bool is_turn_out =
      holt_turns_exist(collections) &&
      holt_turn_find(collections, lookup->name, key, holt_cluster_clock_ms(lookup->cluster), &turn);
  holt_write_u8(out, is_turn_out);
  holt_write_u8(out, has_entry && holt_object_expires(lookup->object, key));
}

/* Each `answer` returns false, and has written nothing, if the member declines. */
static bool answer_keys(const struct lookup *lookup, bool has_flags, struct holt_writer *out) {
  const struct holt_item *items[HOLT_LOOKUP_KEYS_MAX]; /* NULL: the key has no entry. */
  size_t count = 0, value_bytes = 0;
  struct holt_reader in = lookup->keys;
  while (holt_reader_left(&in) > 0) {
    if (count == HOLT_LOOKUP_KEYS_MAX || value_bytes >= HOLT_LOOKUP_REPLY_BYTES) return false;
    struct holt_buf key = holt_read_sized(&in);
    if (in.failed) return false;
    const struct holt_item *item = holt_tree_get(&lookup->object->tree, key);
    if (item != NULL) value_bytes += item->value_len;
    items[count++] = item;
  }
  holt_write_u8(out, HOLT_LOOKUP_ANSWERED);
  if (has_flags) write_cluster_revision(lookup, out);
  in = lookup->keys;
  for (size_t i = 0; i < count; i++) {
    const struct holt_item *item = items[i];
    holt_write_u64(out, item != NULL ? item->revision : 0);
    holt_write_sized(out, item != NULL ? holt_item_value(item) : holt_buf(NULL, 0));
    if (has_flags) write_flags(lookup, holt_read_sized(&in), item != NULL, out);
  }
  return true;
}

static bool answer_figures(const struct holt_object *object, struct holt_writer *out) {
  uint64_t side_count = 0;
  for (int side = 0; side < HOLT_SIDES; side++) side_count += object->sides[side].count;
  holt_write_u8(out, HOLT_LOOKUP_ANSWERED);
  holt_write_u64(out, object->tree.count);
  holt_write_u64(out, object->revision);
  holt_write_u64(out, side_count);
  holt_write_u64(out, object->numbers[0]);
  return true;
}

static bool answer_page(const struct lookup *lookup, struct holt_writer *out) {
  enum { ENTRY_HEAD_BYTES = 16 };
  struct holt_cursor cursor;
  const struct holt_item *item;
  size_t bytes = 0;
  holt_cursor_seek(&cursor, &lookup->object->tree, holt_buf(NULL, 0));
  while ((item = holt_cursor_next(&cursor)) != NULL) {
    bytes += ENTRY_HEAD_BYTES + holt_item_key(item).len + item->value_len;
    if (bytes > HOLT_LOOKUP_PAGE_BYTES) return false;
  }
  holt_write_u8(out, HOLT_LOOKUP_ANSWERED);
  write_cluster_revision(lookup, out);
  holt_cursor_seek(&cursor, &lookup->object->tree, holt_buf(NULL, 0));
  while ((item = holt_cursor_next(&cursor)) != NULL) {
    holt_write_sized(out, holt_item_key(item));
    holt_write_sized(out, holt_item_value(item));
    holt_write_u64(out, item->revision);
  }
  return true;
}

static bool answer(const struct holt__connection *conn, struct holt_buf question, struct holt_writer *out) {
  struct lookup lookup;
  lookup.cluster = conn->server->end.cluster;
  lookup.keys = holt_reader(question);
  holt_read_bytes(&lookup.keys, HOLT_LOOKUP_HEAD_BYTES);
  uint8_t form = holt_lookup_has_form(question) ? holt_read_u8(&lookup.keys) : HOLT_LOOKUP_VALUES;
  if (!find_object(conn, &lookup)) return false;
  switch (form) {
  case HOLT_LOOKUP_VALUES:
  case HOLT_LOOKUP_ITEMS:
    return answer_keys(&lookup, form == HOLT_LOOKUP_ITEMS, out);
  case HOLT_LOOKUP_FIGURES:
    return answer_figures(lookup.object, out);
  case HOLT_LOOKUP_PAGE:
    return answer_page(&lookup, out);
  default:
    return false;
  }
}

void holt_server_look_up(struct holt_server *s, uint64_t connection, uint64_t tag, struct holt_buf question) {
  struct holt__connection *conn = holt_map_get(&s->by_number, connection);
  struct holt_writer *out = holt__connection_reply(conn, tag);
  if (out != NULL && !answer(conn, question, out)) holt_write_u8(out, HOLT_LOOKUP_DECLINED);
}
