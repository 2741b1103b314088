/* feeds.c - a member tells its clients the changes of the objects that they follow.
 *
 *      FOLLOW from now ──> LIVE <──caught up, or MISSED── BEHIND <── FOLLOW from a revision
 *                           └──the client is choked; a snapshot──┘
 *
 * A feed that is behind holds nothing: it catches up from the changes that the machine retains. Those are
 * only of maps and records, and of the last moments. Where they do not suffice, the client is told that it
 * has missed some. */
#include <stdlib.h>

#include "base/names.h"
#include "consensus/server/sessions/sessions_impl.h"
#include "net/link/rights.h"

enum { FEEDS_MAX = 1 << 20 };   /* of one client */
enum { HELD_BYTES = 16 << 20 }; /* for a client, before it misses changes that the machine does not retain */

/* The feeds of one name. */
struct topic {
  struct holt_name key;
  struct holt_list feeds;
  char name[];
};

struct feed {
  struct holt_list of_topic;
  struct holt_list of_state; /* in the server's `behind`, or alone while the feed is live */
  struct topic *topic;
  struct holt__connection *conn;
  bool had_object;
  uint64_t told; /* live: the revision of its last change; behind: all up to this revision were told */
};

static struct topic *topic_new(struct holt_server *s, const char *name) {
  size_t size = strlen(name) + 1;
  struct topic *topic = holt_alloc(sizeof *topic + size);
  memcpy(topic->name, name, size);
  holt_list_init(&topic->feeds);
  holt_names_add(&s->topics, &topic->key, topic->name);
  holt_collections_watch(holt_cluster_collections(s->end.cluster), name, true);
  return topic;
}

static void feed_free(struct feed *feed) {
  struct holt_server *s = feed->conn->server;
  holt_list_remove(&feed->of_topic);
  holt_list_remove(&feed->of_state);
  if (holt_list_is_empty(&feed->topic->feeds)) {
    holt_names_remove(&s->topics, &feed->topic->key);
    holt_collections_watch(holt_cluster_collections(s->end.cluster), feed->topic->name, false);
    free(feed->topic);
  }
  free(feed);
}

bool holt__feeds_survive_move(const struct holt__connection *conn) {
  struct holt_collections *collections = holt_cluster_collections(conn->server->end.cluster);
  size_t cursor = 0;
  uint64_t topic;
  void *feed;
  while (holt_map_next(&conn->feeds, &cursor, &topic, &feed)) {
    const struct holt_object *object = holt_collections_find(collections, ((struct feed *)feed)->topic->name);
    if (!object || holt_kind_form(object->kind) != HOLT_FORM_ENTRIES) return false;
  }
  return true;
}

void holt__feeds_cancel(struct holt__connection *conn) {
  size_t cursor = 0;
  uint64_t topic;
  void *feed;
  while (holt_map_next(&conn->feeds, &cursor, &topic, &feed)) feed_free(feed);
  holt_map_free(&conn->feeds);
}

/* --- Telling ------------------------------------------------------------------------------------------- */

static void set_state(struct feed *feed, uint8_t how) {
  struct holt_server *s = feed->conn->server;
  holt_list_remove(&feed->of_state);
  if (how == HOLT__BEHIND)
    holt_list_push(&s->behind, &feed->of_state);
  else
    feed->had_object = holt_collections_find(holt_cluster_collections(s->end.cluster), feed->topic->name);
  struct holt_writer *out = holt__to_client(feed->conn, HOLT__M_FOLLOWING);
  holt_write_text8(out, feed->topic->name);
  holt_write_u8(out, how);
  holt_write_u64(out, feed->told);
  holt_write_u8(out, feed->had_object);
}

static void send_change(void *arg, struct holt_object *object, enum holt_change_type type,
                        struct holt_item *old, struct holt_item *now, uint64_t revision) {
  struct feed *feed = arg;
  const struct holt_item *item = now ? now : old;
  const struct holt_buf none = {0};
  struct holt_writer *out = holt__to_client(feed->conn, HOLT__M_CHANGE);
  holt_write_text8(out, object->name);
  holt_write_u8(out, object->kind);
  holt_write_u8(out, (uint8_t)type);
  holt_write_u8(out, (old ? HOLT__HAS_OLD : 0) | (now ? HOLT__HAS_NOW : 0));
  holt_write_u64(out, holt_cluster_heard_revision(feed->conn->server->end.cluster, object, revision));
  holt_write_u64(out, object->tree.count);
  holt_write_u64(out, object->numbers[0]);
  holt_write_sized(out, object->options);
  holt_write_sized(out, item ? holt_item_key(item) : none);
  holt_write_sized(out, old ? holt_item_value(old) : none);
  holt_write_sized(out, now ? holt_item_value(now) : none);
  feed->told = revision;
  feed->had_object = type != HOLT_CHANGE_DESTROY;
}

static bool has_room(const struct feed *feed, const struct holt_object *object) {
  if (holt_kind_form(object->kind) == HOLT_FORM_ENTRIES) return !holt__connection_is_choked(feed->conn);
  return !holt__connection_is_behind(feed->conn, HELD_BYTES);
}

void holt__feeds_on_change(void *arg, struct holt_object *object, enum holt_change_type type,
                           struct holt_item *old, struct holt_item *now, uint64_t revision) {
  bool is_silent = type == HOLT_CHANGE_INSERT && now == NULL;
  if (is_silent && object->kind == HOLT_KIND_MAP) return; /* It only wakes the polls of watches. */
  struct holt_server *s = arg;
  if (type == HOLT_CHANGE_FINISH || type == HOLT_CHANGE_REVOKE) return; /* clients wait at their member */
  struct topic *topic = s->topics.count > 0 ? holt_names_get(&s->topics, object->name) : NULL;
  if (!topic) return;
  HOLT_LIST_EACH(&topic->feeds, at, next) {
    struct feed *feed = HOLT_CONTAINER(at, struct feed, of_topic);
    if (!holt_list_is_empty(&feed->of_state)) continue;
    if (feed->told == revision || has_room(feed, object)) {
      send_change(feed, object, type, old, now, revision);
      continue;
    }
    feed->told = revision - 1;
    set_state(feed, HOLT__BEHIND);
  }
}

/* One step: a bounded number of changes. */
static void catch_up(struct feed *feed) {
  struct holt_collections *collections = holt_cluster_collections(feed->conn->server->end.cluster);
  const struct holt_object *object = holt_collections_find(collections, feed->topic->name);
  uint64_t upto;
  bool is_unchanged = object && object->revision <= feed->told;
  bool is_hidden =
      !is_unchanged && holt_collections_may_hide_destroy(collections, feed->topic->name, feed->told);
  bool stays_absent = !object && !feed->had_object && !is_hidden;
  if (is_unchanged || stays_absent) {
    set_state(feed, HOLT__LIVE);
  } else if (!object || is_hidden || holt_kind_form(object->kind) != HOLT_FORM_ENTRIES ||
             !holt_collections_past(collections, object, feed->told, send_change, feed, &upto)) {
    set_state(feed, HOLT__MISSED);
  } else {
    feed->told = upto;
    set_state(feed, upto >= holt_collections_revision(collections) ? HOLT__LIVE : HOLT__BEHIND);
  }
}

void holt__feeds_catch_up(struct holt_server *s) {
  struct holt_list turn;
  holt_list_init(&turn);
  holt_list_move(&turn, &s->behind);
  for (struct holt_list *at; (at = holt_list_shift(&turn)) != NULL;) {
    struct feed *feed = HOLT_CONTAINER(at, struct feed, of_state);
    if (holt__connection_is_choked(feed->conn))
      holt_list_push(&s->behind, at);
    else
      catch_up(feed);
  }
}

void holt__feeds_on_snapshot(void *arg, uint64_t applied_before) {
  struct holt_server *s = arg;
  holt__expiry_on_snapshot(s);
  uint64_t hash;
  void *first;
  for (size_t cursor = 0; holt_map_next(&s->topics, &cursor, &hash, &first);) {
    for (struct topic *topic = first; topic; topic = (struct topic *)topic->key.same_hash) {
      holt_collections_watch(holt_cluster_collections(s->end.cluster), topic->name, true);
      HOLT_LIST_EACH(&topic->feeds, at, next) {
        struct feed *feed = HOLT_CONTAINER(at, struct feed, of_topic);
        if (!holt_list_is_empty(&feed->of_state)) continue;
        feed->told = applied_before;
        set_state(feed, HOLT__BEHIND);
      }
    }
  }
}

/* --- Receiving ----------------------------------------------------------------------------------------- */

static bool on_follow(struct holt__connection *conn, const char *name, struct topic *topic,
                      struct holt_reader *in) {
  uint64_t since = holt_read_u64(in);
  bool had_object = holt_read_u8(in) != 0;
  if (in->failed || conn->feeds.count >= FEEDS_MAX || holt_map_get(&conn->feeds, (uintptr_t)topic))
    return false;
  if (!holt_link_may(conn->channel.link, HOLT_MAY_READ, name, strlen(name))) {
    holt_link_deny(conn->channel.link, HOLT_MAY_READ, name, strlen(name));
    return true;
  }
  struct feed *feed = holt_alloc(sizeof *feed);
  feed->topic = topic ? topic : topic_new(conn->server, name);
  feed->conn = conn;
  feed->told = since;
  feed->had_object = had_object;
  holt_list_init(&feed->of_state);
  holt_list_push(&feed->topic->feeds, &feed->of_topic);
  holt_map_set(&conn->feeds, (uintptr_t)feed->topic, feed);
  set_state(feed, since == 0 ? HOLT__LIVE : HOLT__BEHIND);
  if (since != 0 && !holt__connection_is_choked(conn)) catch_up(feed);
  return true;
}

bool holt__feeds_record(struct holt__connection *conn, uint8_t kind, struct holt_reader *in) {
  char name[256];
  holt_read_text8(in, name);
  if (in->failed || name[0] == '\0') return false;
  struct topic *topic = holt_names_get(&conn->server->topics, name);
  if (kind == HOLT__C_FOLLOW) return on_follow(conn, name, topic, in);
  struct feed *feed = holt_map_remove(&conn->feeds, (uintptr_t)topic);
  if (feed) feed_free(feed);
  return true;
}
