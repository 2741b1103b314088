/* client_follow.c - the objects whose changes a client wants, and up to which revision it has them.
 *
 * While the member calls an object live, each batch brings all its changes up to the batch's index. So after
 * a move the client asks the next member for those after the last index that it has seen. */
#include <stdio.h>
#include <stdlib.h>

#include "cluster/client_impl.h"

struct follow {
  struct holt_list node;
  struct follow *same_hash;
  uint32_t watchers;
  bool is_live, has_object;
  uint64_t since; /* unless it is live: all changes up to this revision were told; 0: none is missing */
  char name[];
};

static uint64_t hash_of(const char *name) {
  return holt_hash_bytes(1, name, strlen(name));
}

static struct follow *find(const struct holt__remote *remote, const char *name) {
  struct follow *follow = holt_map_get(&remote->follow_by_name, hash_of(name));
  while (follow && strcmp(follow->name, name) != 0) follow = follow->same_hash;
  return follow;
}

static void ask(struct holt_cluster *c, const struct follow *follow, uint64_t since) {
  struct holt_writer *out = holt__client_record(c, HOLT__C_FOLLOW);
  holt_write_text8(out, follow->name);
  holt_write_u64(out, since);
  holt_write_u8(out, follow->has_object);
  holt__record_end(&c->remote->channel);
}

static void begin(struct holt_cluster *c, const char *name) {
  struct holt__remote *remote = c->remote;
  size_t size = strlen(name) + 1;
  struct follow *follow = holt_alloc(sizeof *follow + size);
  memcpy(follow->name, name, size);
  follow->watchers = 1;
  follow->since = remote->seen;
  follow->same_hash = holt_map_set(&remote->follow_by_name, hash_of(name), follow);
  holt_list_push(&remote->follows, &follow->node);
  if (remote->is_served) ask(c, follow, 0);
}

static void end(struct holt_cluster *c, struct follow *follow) {
  struct holt__remote *remote = c->remote;
  uint64_t hash = hash_of(follow->name);
  struct follow *first = holt_map_remove(&remote->follow_by_name, hash), **link = &first;
  while (*link != follow) link = &(*link)->same_hash;
  *link = follow->same_hash;
  if (first) holt_map_set(&remote->follow_by_name, hash, first);
  if (remote->is_served) {
    holt_write_text8(holt__client_record(c, HOLT__C_UNFOLLOW), follow->name);
    holt__record_end(&remote->channel);
  }
  holt_list_remove(&follow->node);
  free(follow);
}

void holt__follows_watch(struct holt_cluster *c, const char *name, bool is_wanted) {
  struct follow *follow = find(c->remote, name);
  if (is_wanted && follow)
    follow->watchers++;
  else if (is_wanted)
    begin(c, name);
  else if (follow && --follow->watchers == 0)
    end(c, follow);
}

void holt__follows_free(struct holt_cluster *c) {
  HOLT_LIST_EACH(&c->remote->follows, at, next) free(HOLT_CONTAINER(at, struct follow, node));
  holt_map_free(&c->remote->follow_by_name);
}

void holt__follows_lost(struct holt_cluster *c) {
  HOLT_LIST_EACH(&c->remote->follows, at, next) {
    struct follow *follow = HOLT_CONTAINER(at, struct follow, node);
    if (follow->is_live) follow->since = c->remote->seen;
    follow->is_live = false;
  }
}

static void tell_missed(struct holt_cluster *c, const struct follow *follow) {
  if (c->client_ops) c->client_ops->on_missed(c->client_arg, follow->name);
}

void holt__follows_welcome(struct holt_cluster *c, bool is_other_cluster) {
  HOLT_LIST_EACH(&c->remote->follows, at, next) {
    struct follow *follow = HOLT_CONTAINER(at, struct follow, node);
    if (is_other_cluster) {
      follow->since = 0;
      tell_missed(c, follow);
    }
    ask(c, follow, follow->since);
  }
}

/* --- What the member tells ------------------------------------------------------------------------------ */

static bool on_following(struct holt_cluster *c, struct follow *follow, struct holt_reader *in) {
  uint8_t how = holt_read_u8(in);
  uint64_t since = holt_read_u64(in);
  bool has_object = holt_read_u8(in) != 0;
  if (in->failed || !follow) return !in->failed;
  follow->is_live = how != HOLT__BEHIND;
  follow->since = since;
  if (follow->is_live) follow->has_object = has_object;
  if (how == HOLT__MISSED) tell_missed(c, follow);
  return true;
}

/* Listeners take an emitter's key apart. */
static bool fits(uint8_t kind, struct holt_buf key, uint8_t has) {
  return holt_kind_name(kind) != NULL && (kind != HOLT_KIND_EMITTER || has == 0 || key.len >= 9);
}

static bool on_change(struct holt_cluster *c, struct follow *follow, struct holt_reader *in) {
  struct holt_object object = {.kind = holt_read_u8(in)};
  uint8_t type = holt_read_u8(in), has = holt_read_u8(in);
  uint64_t revision = holt_read_u64(in);
  object.tree.count = (size_t)holt_read_u64(in);
  object.numbers[0] = holt_read_u64(in);
  object.options = holt__read_sized(in);
  struct holt_buf key = holt__read_sized(in), before = holt__read_sized(in), after = holt__read_sized(in);
  if (in->failed || type == 0 || type >= HOLT_CHANGES || !fits(object.kind, key, has)) return false;
  if (!follow || !c->ops->on_change) return true;
  follow->has_object = type != HOLT_CHANGE_DESTROY;
  snprintf(object.name, sizeof object.name, "%s", follow->name);
  struct holt_item *old = has & HOLT__HAS_OLD ? holt_item_new(key, before, 0) : NULL;
  struct holt_item *now = has & HOLT__HAS_NOW ? holt_item_new(key, after, revision) : NULL;
  c->ops->on_change(c->arg, &object, (enum holt_change_type)type, old, now, revision);
  holt_item_drop(old);
  holt_item_drop(now);
  return true;
}

bool holt__follows_record(struct holt_cluster *c, uint8_t kind, struct holt_reader *in) {
  char name[256];
  holt_read_text8(in, name);
  if (in->failed) return false;
  struct follow *follow = find(c->remote, name);
  return kind == HOLT__M_CHANGE ? on_change(c, follow, in) : on_following(c, follow, in);
}
