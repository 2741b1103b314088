/* follows.c - the objects whose changes a client wants, and up to which revision it has them.
 *
 * While the member calls an object live, each batch brings all its changes up to the batch's index. So after
 * a move the client asks the next member for those after the last index that it has seen. */
#include <stdio.h>
#include <stdlib.h>

#include "base/names.h"
#include "consensus/clients/client_impl.h"

struct follow {
  struct holt_name key;
  struct holt_list node;
  uint32_t watchers;
  bool is_live, has_object;
  uint64_t since; /* unless it is live: all changes up to this revision were told; 0: none is missing */
  char name[];
};

static void ask(struct holt_client *c, const struct follow *follow, uint64_t since) {
  struct holt_writer *out = holt__to_member(c, HOLT__C_FOLLOW);
  holt_write_text8(out, follow->name);
  holt_write_u64(out, since);
  holt_write_u8(out, follow->has_object);
}

static struct follow *begin(struct holt_client *c, const char *name) {
  size_t size = strlen(name) + 1;
  struct follow *follow = holt_alloc(sizeof *follow + size);
  memcpy(follow->name, name, size);
  follow->since = c->seen;
  holt_names_add(&c->follow_by_name, &follow->key, follow->name);
  holt_list_push(&c->follows, &follow->node);
  if (holt__is_served(c)) ask(c, follow, 0);
  return follow;
}

static void end(struct holt_client *c, struct follow *follow) {
  holt_names_remove(&c->follow_by_name, &follow->key);
  if (holt__is_served(c)) holt_write_text8(holt__to_member(c, HOLT__C_UNFOLLOW), follow->name);
  holt_list_remove(&follow->node);
  free(follow);
}

void holt_client_attach(struct holt_client *c, void (*on_missed)(void *arg, const char *name), void *arg) {
  c->on_missed = on_missed;
  c->missed_arg = arg;
}

void holt__follows_watch(struct holt_cluster *cluster, const char *name, bool is_wanted) {
  struct holt_client *c = holt_cluster_owner(cluster);
  struct follow *follow = holt_names_get(&c->follow_by_name, name);
  if (is_wanted)
    (follow ? follow : begin(c, name))->watchers++;
  else if (follow && --follow->watchers == 0)
    end(c, follow);
}

void holt__follows_free(struct holt_client *c) {
  HOLT_LIST_EACH(&c->follows, at, next) free(HOLT_CONTAINER(at, struct follow, node));
  holt_map_free(&c->follow_by_name);
}

void holt__follows_lost(struct holt_client *c) {
  HOLT_LIST_EACH(&c->follows, at, next) {
    struct follow *follow = HOLT_CONTAINER(at, struct follow, node);
    bool is_unconfirmed = follow->since == 0; /* To ask from now on again would skip the outage. */
    if (follow->is_live || is_unconfirmed) follow->since = c->seen;
    follow->is_live = false;
  }
}

static void tell_missed(struct holt_client *c, const struct follow *follow) {
  if (c->on_missed) c->on_missed(c->missed_arg, follow->name);
}

void holt__follows_welcome(struct holt_client *c, bool is_other_cluster) {
  HOLT_LIST_EACH(&c->follows, at, next) {
    struct follow *follow = HOLT_CONTAINER(at, struct follow, node);
    if (is_other_cluster) {
      follow->since = 0;
      tell_missed(c, follow);
    }
    ask(c, follow, follow->since);
  }
}

/* --- What the member tells ------------------------------------------------------------------------------ */

static bool on_following(struct holt_client *c, struct follow *follow, struct holt_reader *in) {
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

static bool on_change(struct holt_client *c, struct follow *follow, struct holt_reader *in) {
  struct holt_object object = {.kind = holt_read_u8(in)};
  uint8_t type = holt_read_u8(in), has = holt_read_u8(in);
  uint64_t revision = holt_read_u64(in);
  object.tree.count = (size_t)holt_read_u64(in);
  object.numbers[0] = holt_read_u64(in);
  object.options = holt_read_sized(in);
  struct holt_buf key = holt_read_sized(in), before = holt_read_sized(in), after = holt_read_sized(in);
  if (in->failed || type == 0 || type >= HOLT_CHANGES || !fits(object.kind, key, has)) return false;
  if (!follow) return true;
  follow->has_object = type != HOLT_CHANGE_DESTROY;
  snprintf(object.name, sizeof object.name, "%s", follow->name);
  struct holt_item *old = has & HOLT__HAS_OLD ? holt_item_new(key, before, 0) : NULL;
  struct holt_item *now = has & HOLT__HAS_NOW ? holt_item_new(key, after, revision) : NULL;
  holt_cluster_tell_change(c->end.cluster, &object, (enum holt_change_type)type, old, now, revision);
  holt_item_drop(old);
  holt_item_drop(now);
  return true;
}

bool holt__follows_record(struct holt_client *c, uint8_t kind, struct holt_reader *in) {
  char name[256];
  holt_read_text8(in, name);
  if (in->failed) return false;
  struct follow *follow = holt_names_get(&c->follow_by_name, name);
  return kind == HOLT__M_CHANGE ? on_change(c, follow, in) : on_following(c, follow, in);
}
