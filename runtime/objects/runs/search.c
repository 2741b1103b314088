/* search.c - the lists of ended runs by state, tenant and time, and by parent.
 *
 * They follow from the entries alone, so they have the runs of every release, and a run leaves them with its
 * entry. They are in the index of the map, after the items of trimming.c. The keys, whose values are empty:
 *
 *   HOLT__SEARCH_KEY, BY_ID,     state, u8 + tenant, id
 *   HOLT__SEARCH_KEY, BY_TIME,   state, u8 + tenant, time, id
 *   HOLT__SEARCH_KEY, BY_PARENT, a hash of the parent u64, id
 *
 * The map itself is the list by id of all runs that are done.
 *
 * From version 6 on the quota counts these items: a change needs a new version of the cluster. */
#include "objects/runs/search.h"

#include <string.h>

#include "base/rand.h"
#include "objects/collections/estimate.h"
#include "objects/runs/ended_run.h"
#include "objects/runs/names.h"

enum { BY_ID = 'i', BY_TIME = 't', BY_PARENT = 'p' };

const char *const holt_run_state_names[] = {"done", "failed", "canceled", NULL};

static void write_text(struct holt_writer *out, struct holt_buf text) {
  if (text.len > 0) holt_write_bytes(out, text.data, text.len);
}

/* --- Keys ---------------------------------------------------------------------------------------------- */

static bool is_map_itself(const struct holt_run_list *list) {
  return list->state == HOLT_RUN_DONE && list->tenant.len == 0 && !list->is_by_time;
}

static void write_list(struct holt_writer *out, const struct holt_run_list *list) {
  HOLT_ASSERT(list->tenant.len <= UINT8_MAX);
  const uint8_t head[] = {HOLT__SEARCH_KEY, list->is_by_time ? BY_TIME : BY_ID, (uint8_t)list->state,
                          (uint8_t)list->tenant.len};
  holt_write_bytes(out, head, sizeof head);
  write_text(out, list->tenant);
}

/* The bits of doubles that are not negative sort as the numbers do. */
static void write_time(struct holt_writer *out, double seconds) {
  uint64_t bits = 0;
  if (seconds > 0) memcpy(&bits, &seconds, sizeof bits);
  holt__position_key(holt_writer_grow(out, sizeof bits), bits);
}

static void write_parent(struct holt_writer *out, struct holt_buf workflow, struct holt_buf id) {
  holt_write_u8(out, HOLT__SEARCH_KEY);
  holt_write_u8(out, BY_PARENT);
  holt_write_u64(out, holt_hash_bytes(holt_hash_bytes(0, workflow.data, workflow.len), id.data, id.len));
}

/* --- Keeping the lists --------------------------------------------------------------------------------- */

struct update {
  struct holt_object *map;
  struct holt_buf id;
  bool is_listed;
  struct holt_writer key; /* Without the id. */
};

static void mark(struct update *u) {
  write_text(&u->key, u->id);
  struct holt_buf key = holt_buf(u->key.data, u->key.len);
  struct holt_item *now = u->is_listed ? holt_item_new(key, holt_buf(NULL, 0), 0) : NULL;
  struct holt_item *old = now ? holt_tree_put(&u->map->index, now) : holt_tree_remove(&u->map->index, key);
  u->map->searched_bytes += holt__item_bytes(now) - holt__item_bytes(old);
  holt_item_drop(old);
  u->key.len = 0;
}

static void mark_in_lists(struct update *u, enum holt_run_state state, struct holt_buf tenant, double ended) {
  struct holt_run_list list = {.state = state, .tenant = tenant};
  if (!is_map_itself(&list)) {
    write_list(&u->key, &list);
    mark(u);
  }
  list.is_by_time = true;
  write_list(&u->key, &list);
  write_time(&u->key, ended);
  mark(u);
}

/* HOLT_RUN_STATES: the state is none that an entry with this key can have. */
static enum holt_run_state state_of(struct holt_buf key, struct holt_buf name) {
  if (holt__key_begins(key, HOLT__DONE_PREFIX))
    return holt_buf_is_equal(name, holt_buf_text("done")) ? HOLT_RUN_DONE : HOLT_RUN_STATES;
  if (holt_buf_is_equal(name, holt_buf_text("failed"))) return HOLT_RUN_FAILED;
  return holt_buf_is_equal(name, holt_buf_text("canceled")) ? HOLT_RUN_CANCELED : HOLT_RUN_STATES;
}

void holt__ended_index(struct holt_collections *c, struct holt_object *map, struct holt_buf key,
                       bool is_listed) {
  struct holt_buf id = holt__ended_id(key);
  const struct holt_item *entry = id.len > 0 ? holt_tree_get(&map->tree, key) : NULL;
  if (!entry) return;
  struct holt__ended_run run = holt__ended_run_read(holt_item_value(entry));
  enum holt_run_state state = state_of(key, run.state);
  if (state == HOLT_RUN_STATES) return;
  struct update u = {.map = map, .id = id, .is_listed = is_listed};
  mark_in_lists(&u, state, holt_buf(NULL, 0), run.ended);
  if (run.tenant.len > 0 && run.tenant.len <= UINT8_MAX) mark_in_lists(&u, state, run.tenant, run.ended);
  if (run.parent_id.len > 0 && run.parent_workflow.len > 0) {
    write_parent(&u.key, run.parent_workflow, run.parent_id);
    mark(&u);
  }
  holt_writer_free(&u.key);
  holt__quota_count(c, map);
}

/* --- Searching ----------------------------------------------------------------------------------------- */

/* Report the rest of each key that begins with `prefix`, which is taken. */
static void scan(const struct holt_tree *tree, struct holt_writer *prefix, struct holt_buf from,
                 holt_run_found_cb cb, void *arg) {
  size_t len = prefix->len;
  write_text(prefix, from);
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, tree, holt_buf(prefix->data, prefix->len));
  for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;) {
    if (item->key_len < len || memcmp(item->bytes, prefix->data, len) != 0) break;
    if (!cb(arg, holt_buf(item->bytes + len, item->key_len - len))) break;
  }
  holt_writer_free(prefix);
}

void holt_runs_find(const struct holt_object *map, const struct holt_run_list *list, struct holt_buf from,
                    holt_run_found_cb cb, void *arg) {
  struct holt_writer prefix = {0};
  if (is_map_itself(list))
    write_text(&prefix, holt_buf_text(HOLT__DONE_PREFIX));
  else
    write_list(&prefix, list);
  scan(is_map_itself(list) ? &map->tree : &map->index, &prefix, from, cb, arg);
}

struct children {
  const struct holt_object *map;
  struct holt_buf workflow, id; /* Of the parent. */
  holt_run_found_cb cb;
  void *arg;
};

static bool is_child(const struct children *children, const char *prefix, struct holt_buf id) {
  struct holt_writer key = {0};
  write_text(&key, holt_buf_text(prefix));
  write_text(&key, id);
  const struct holt_item *entry = holt_tree_get(&children->map->tree, holt_buf(key.data, key.len));
  holt_writer_free(&key);
  if (!entry) return false;
  struct holt__ended_run run = holt__ended_run_read(holt_item_value(entry));
  return holt_buf_is_equal(run.parent_workflow, children->workflow) &&
         holt_buf_is_equal(run.parent_id, children->id);
}

/* Another parent may have the same hash. */
static bool candidate_cb(void *arg, struct holt_buf id) {
  const struct children *children = arg;
  if (!is_child(children, HOLT__DONE_PREFIX, id) && !is_child(children, HOLT__FAILED_PREFIX, id)) return true;
  return children->cb(children->arg, id);
}

void holt_runs_find_children(const struct holt_object *map, struct holt_buf workflow, struct holt_buf id,
                             holt_run_found_cb cb, void *arg) {
  struct holt_writer prefix = {0};
  write_parent(&prefix, workflow, id);
  struct children children = {.map = map, .workflow = workflow, .id = id, .cb = cb, .arg = arg};
  scan(&map->index, &prefix, holt_buf(NULL, 0), candidate_cb, &children);
}
