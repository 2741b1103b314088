/* jobs.c - local reads of the jobs of queues: figures, one job, and views of all jobs in pages.
 *
 * A job is a table: bytes (its body), number, state, priority, attempts; and where it has them key, id,
 * tenant, reply, from, error, traceback, delay_ms, at_ms, limit_ms, expires_ms, age_ms, lease_ms, holder,
 * history, nonce, trace_context. */
#include <string.h>

#include "objects/collections/catalog.h"
#include "objects/collections/quota.h"
#include "objects/jobs/format/forms.h"
#include "objects/jobs/format/terms.h"
#include "objects/jobs/index/origins.h"
#include "objects/runs/supply.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/cluster/hand_over.h"
#include "scripting/binding/objects/object_impl.h"

#define VIEW "holt.queue_view"

enum { STEP_BYTES = 64 }; /* what a job or an id counts in a page beside its texts, also a skipped one */

static const char *const STATES[HOLT_JOB_STATES + 1] = {"all", "ready", "waiting", "delayed", "leased", NULL};

static void set_text(lua_State *L, const char *name, struct holt_buf text) {
  if (text.len == 0) return;
  holt__set_buf(L, name, text);
}

/* { { ago_ms, duration_ms, is_running, node, worker, error }, … } */
static void set_history(lua_State *L, const struct holt_job_info *job) {
  struct holt_job_attempt attempts[HOLT_JOB_HISTORY_MAX];
  int count = holt_job_attempts(job, attempts);
  if (count == 0) return;
  lua_createtable(L, count, 0);
  for (int i = 0; i < count; i++) {
    lua_createtable(L, 0, 6);
    holt__set_integer(L, "ago_ms", attempts[i].ago_ms);
    holt__set_integer(L, "duration_ms", attempts[i].duration_ms);
    holt__set_bool(L, "is_running", attempts[i].is_running);
    set_text(L, "node", attempts[i].node);
    set_text(L, "worker", attempts[i].worker);
    set_text(L, "error", attempts[i].error);
    lua_rawseti(L, -2, i + 1);
  }
  lua_setfield(L, -2, "history");
}

/* { state, number, id, bytes, error, keep_ms } */
static void push_result(lua_State *L, const struct holt_job_result *result) {
  static const char *const OUTCOMES[] = {"pending", "done", "failed"};
  lua_createtable(L, 0, 6);
  set_text(L, "state", holt_buf_text(OUTCOMES[result->state]));
  holt__set_integer(L, "number", result->number);
  set_text(L, "id", result->id);
  set_text(L, "bytes", result->value);
  set_text(L, "error", result->error);
  holt__set_integer(L, "keep_ms", result->left_ms);
}

static void set_terms(lua_State *L, const struct holt_job_info *job) {
  struct holt_job_terms terms;
  if (!holt_job_terms_read(job->terms, &terms)) return;
  holt__set_integer(L, "own_attempts", terms.attempts);
  set_text(L, "own_dead", terms.dead);
  if (!terms.has_backoff) return;
  holt__set_integer(L, "own_backoff_min_ms", terms.backoff_min_ms);
  holt__set_integer(L, "own_backoff_max_ms", terms.backoff_max_ms);
}

static void push_job(lua_State *L, const struct holt_job_info *job) {
  lua_createtable(L, 0, 8);
  holt__set_buf(L, "bytes", job->body);
  holt__set_integer(L, "number", job->number);
  set_text(L, "state", holt_buf_text(STATES[job->state]));
  holt__set_integer(L, "priority", (uint64_t)job->priority);
  holt__set_integer(L, "attempts", job->attempts);
  set_text(L, "key", job->key);
  set_text(L, "id", job->id);
  set_text(L, "tenant", job->tenant);
  set_text(L, "reply", job->reply);
  set_terms(L, job);
  set_text(L, "from", job->from);
  set_text(L, "worker_id", job->worker_id);
  set_text(L, "idempotency_key", job->idempotency_key);
  if (job->origin_number != HOLT_JOB_NONE) holt__set_integer(L, "origin_number", job->origin_number);
  set_text(L, "error", job->error);
  set_text(L, "traceback", job->traceback);
  set_text(L, "trace_context", job->context);
  set_history(L, job);
  if (job->nonce != 0) holt__set_integer(L, "nonce", job->nonce);
  if (job->expires_ms != 0) holt__set_integer(L, "expires_ms", job->expires_ms);
  if (job->age_ms != HOLT_JOB_NONE) holt__set_integer(L, "age_ms", job->age_ms);
  if (job->state == HOLT_JOB_LEASED) {
    holt__set_integer(L, "lease_ms", job->left_ms);
    holt__set_integer(L, "holder", job->holder);
  } else if (job->at_ms != 0) {
    holt__set_integer(L, "at_ms", job->at_ms);
    if (job->left_ms > 0) holt__set_integer(L, "limit_ms", job->left_ms);
  } else if (job->left_ms > 0) {
    holt__set_integer(L, "delay_ms", job->left_ms);
  }
}

/* --- Figures ------------------------------------------------------------------------------------------- */

struct origins {
  lua_State *L;
  const struct holt_object *queue;
};

static void set_letters(void *arg, struct holt_buf from) {
  const struct origins *origins = arg;
  holt__push_buf(origins->L, from);
  lua_pushinteger(origins->L, (lua_Integer)holt_queue_letters(origins->queue, from));
  lua_rawset(origins->L, -3);
}

static void set_flow(lua_State *L, const struct holt_object *queue, uint64_t unattended_ms) {
  const struct holt_queue_flow *flow = holt_queue_flow(queue);
  holt__set_integer(L, "finished", flow->finished);
  if (queue->bound != 0) {
    holt__set_integer(L, "max_jobs", queue->bound);
    holt__set_integer(L, "refusals", flow->refusals);
  }
  holt__set_integer(L, "waits", flow->waits.count);
  holt__set_integer(L, "waited_ms", flow->waits.sum_ms);
  holt__set_integer(L, "runs", flow->runs.count);
  holt__set_integer(L, "ran_ms", flow->runs.sum_ms);
  holt__set_integer(L, "unattended_ms", unattended_ms);
}

/* Add `stamp`, and if that is not 0 `settings`: the stored options by name. */
static void push_options(lua_State *L, const struct holt_queue_options *options) {
  lua_newtable(L);
  for (int i = 0; i < HOLT_OPTION_COUNT; i++) {
    if (i == HOLT_OPTION_DEAD)
      set_text(L, HOLT_OPTION_NAMES[i], options->dead);
    else if (options->has[i])
      holt__set_integer(L, HOLT_OPTION_NAMES[i], options->numbers[i]);
  }
}

static void set_settings(lua_State *L, const struct holt_object *queue) {
  struct holt_queue_options stored;
  holt_queue_options(queue, &stored);
  holt__set_integer(L, "stamp", stored.stamp);
  if (stored.stamp == 0) return;
  push_options(L, &stored);
  lua_setfield(L, -2, "settings");
}

/* Append { tenant, left_ms } to the list on top. */
static void add_pause(void *arg, struct holt_buf tenant, uint64_t left_ms) {
  lua_State *L = arg;
  lua_createtable(L, 0, 2);
  set_text(L, "tenant", tenant);
  holt__set_integer(L, "left_ms", left_ms);
  lua_rawseti(L, -2, (lua_Integer)lua_rawlen(L, -2) + 1);
}

static void set_pauses(lua_State *L, const struct holt_object *queue, uint64_t now_ms, size_t most) {
  lua_newtable(L);
  holt_queue_paused_tenants(queue, now_ms, most, add_pause, L);
  lua_setfield(L, -2, "paused_tenants");
}

enum { NAMED_PAUSES_MAX = 20 }; /* paused tenants in the figures of a queue */

/* { ready, available, waiting, delayed, leased, failing, failures, age_ms, is_paused,
 * letters = { origin = n }, failed = { number, id, error } }, and the fields of set_flow. `letters` stays
 * empty unless `with_letters`. */
static void push_figures(lua_State *L, const struct holt_object *queue, struct holt_cluster *cluster,
                         bool with_letters) {
  uint64_t counts[HOLT_JOB_STATES], now_ms = holt_cluster_clock_ms(cluster);
  lua_createtable(L, 0, 16);
  const struct holt_collections *objects = holt_cluster_collections(cluster);
  uint64_t supply = holt_queue_supply(objects, queue);
  set_flow(L, queue, supply > 0 ? holt_queue_unattended_ms(objects, queue, now_ms) : 0);
  if (holt_queue_holds_new_runs(objects, queue)) holt__set_bool(L, "holds_new_runs", true);
  if (holt_queue_holds_begun_runs(objects, queue)) holt__set_bool(L, "holds_begun_runs", true);
  uint64_t fan_out_max = holt_queue_fan_out_max(objects, queue);
  if (fan_out_max != 0) holt__set_integer(L, "fan_out_max", fan_out_max);
  uint64_t max_bytes = holt_collections_quota(objects).max_bytes;
  if (max_bytes != 0 && holt_collections_bytes(objects) > max_bytes) holt__set_bool(L, "is_over_quota", true);
  lua_newtable(L);
  holt_queue_count(queue, counts, with_letters ? set_letters : NULL, &(struct origins){L, queue});
  lua_setfield(L, -2, "letters");
  for (int state = 1; state < HOLT_JOB_STATES; state++) holt__set_integer(L, STATES[state], counts[state]);
  struct holt_queue_summary summary;
  holt_queue_summarize(queue, now_ms, &summary);
  holt__set_integer(L, "failing", summary.failing);
  holt__set_integer(L, "available", supply);
  holt__set_integer(L, "failures", summary.failures);
  holt__set_integer(L, "age_ms", summary.age_ms);
  if (summary.ready_age_ms != 0) holt__set_integer(L, "ready_age_ms", summary.ready_age_ms);
  if (summary.pause_ms != 0) holt__set_integer(L, "pause_ms", summary.pause_ms);
  if (summary.lasting != 0) holt__set_integer(L, "lasting", summary.lasting);
  holt__set_bool(L, "is_paused", summary.is_paused);
  if (summary.paused_tenants != 0) {
    holt__set_integer(L, "paused_tenant_count", summary.paused_tenants);
    set_pauses(L, queue, now_ms, NAMED_PAUSES_MAX);
  }
  if (!summary.has_failed) return;
  lua_createtable(L, 0, 3);
  holt__set_integer(L, "number", summary.failed_number);
  set_text(L, "id", summary.failed_id);
  set_text(L, "error", summary.error);
  lua_setfield(L, -2, "failed");
}

struct dead_count {
  struct holt_buf origin;
  uint64_t count;
};

static void add_dead(void *arg, const struct holt_object *holder) {
  struct dead_count *dead = arg;
  dead->count += holt_queue_letters(holder, dead->origin);
}

/* A client gets this count with the others, so it misses no job that moves between two of its reads. */
static void set_dead(lua_State *L, const struct holt_object *queue, struct holt_collections *all) {
  struct dead_count dead = {.origin = holt_buf_text(queue->name)};
  holt_queues_holding(all, dead.origin, add_dead, &dead);
  holt__set_integer(L, "dead", dead.count);
}

/* object_jobs(box, count, omits_letters) -> the figures of the queue, its first `count` ready jobs | nil, err
 */
static int l_object_jobs(lua_State *L) {
  static const struct holt_object nothing = {.kind = HOLT_KIND_QUEUE};
  struct lua_object *object = holt__check_object(L, 1);
  lua_Integer most = luaL_optinteger(L, 2, 0);
  luaL_argcheck(L, object->kind == HOLT_KIND_QUEUE, 1, "the object must be a queue");
  lua_settop(L, 3);
  struct holt_object *there;
  struct holt_err err;
  int rc = holt__object_find(object, &there, &err);
  if (rc == HOLT_EAGAIN && holt__has_readers(object->node))
    return holt__hand_over(L, object->node, "object_jobs", 3);
  if (rc != 0)
    return rc == HOLT_EAGAIN ? holt__object_await(L, object, l_object_jobs, 3) : holt_lua_fail(L, &err);
  const struct holt_object *queue = there != NULL ? there : &nothing;
  struct holt_cluster *cluster = holt__open_cluster(object->node, NULL);
  push_figures(L, queue, cluster, !lua_toboolean(L, 3));
  if (there != NULL && lua_toboolean(L, 3)) set_dead(L, there, holt_cluster_collections(cluster));
  set_settings(L, queue);
  lua_newtable(L);
  struct holt_cursor cursor;
  struct holt_job_info job;
  const struct holt_item *item;
  holt_cursor_seek(&cursor, &queue->tree, holt_buf(NULL, 0));
  for (lua_Integer i = 1; i <= most && (item = holt_cursor_next(&cursor)) != NULL; i++) {
    if (!holt_queue_job(queue, item, &job)) break;
    push_job(L, &job);
    lua_rawseti(L, -2, i);
  }
  return 2;
}

static void set_times(lua_State *L, const char *name, const struct holt_job_times *times) {
  lua_createtable(L, HOLT_JOB_TIME_BOUNDS + 1, 1);
  for (int i = 0; i <= HOLT_JOB_TIME_BOUNDS; i++) {
    lua_pushinteger(L, (lua_Integer)times->buckets[i]);
    lua_rawseti(L, -2, i + 1);
  }
  holt__set_seconds(L, "sum", times->sum_ms);
  lua_setfield(L, -2, name);
}

/* The list that queue_figures fills; it is on top of the stack. */
struct figures_list {
  lua_State *L;
  struct holt_cluster *cluster;
  struct holt_buf from;
  lua_Integer count;
};

static void add_figures(void *arg, const struct holt_object *queue) {
  struct figures_list *list = arg;
  push_figures(list->L, queue, list->cluster, true);
  set_text(list->L, "name", holt_buf_text(queue->name));
  lua_rawseti(list->L, -2, ++list->count);
}

/* { name, letters = { [from] = n }, failed = { error } }; `failed` only if it cannot be of another origin */
static void add_holder(void *arg, const struct holt_object *holder) {
  struct figures_list *list = arg;
  lua_State *L = list->L;
  lua_createtable(L, 0, 3);
  set_text(L, "name", holt_buf_text(holder->name));
  lua_createtable(L, 0, 1);
  set_letters(&(struct origins){L, holder}, list->from);
  lua_setfield(L, -2, "letters");
  struct holt_queue_summary summary;
  holt_queue_summarize(holder, 0, &summary);
  if (summary.has_failed && holt_queue_has_one_origin(holder)) {
    lua_createtable(L, 0, 1);
    set_text(L, "error", summary.error);
    lua_setfield(L, -2, "failed");
  }
  lua_rawseti(L, -2, ++list->count);
}

struct outside_letters {
  const char *prefix;
  const struct holt_object *origin;
  uint64_t count;
};

static void add_outside_letters(void *arg, const struct holt_object *holder) {
  struct outside_letters *letters = arg;
  if (strncmp(holder->name, letters->prefix, strlen(letters->prefix)) != 0)
    letters->count += holt_queue_letters(holder, holt_buf_text(letters->origin->name));
}

/* Add the queues whose names have a prefix. `outside_letters` counts their dead letters in other queues. */
static void add_named(struct figures_list *list, struct holt_collections *all, const char *prefix) {
  const struct holt_object *queue = NULL;
  while ((queue = holt_catalog_next(all, HOLT_KIND_QUEUE, prefix, queue)) != NULL) {
    struct outside_letters letters = {.prefix = prefix, .origin = queue};
    holt_queues_holding(all, holt_buf_text(queue->name), add_outside_letters, &letters);
    add_figures(list, queue);
    lua_rawgeti(list->L, -1, list->count);
    holt__set_integer(list->L, "outside_letters", letters.count);
    lua_pop(list->L, 1);
  }
}

/* queue_figures(node, idle_max, from, prefix) -> the figures of queues, each with its name: see
 * holt_queues_monitored. With `from` the holders of its dead letters; with `prefix` the queues so named. */
static int l_queue_figures(lua_State *L) {
  const struct lua_node *node = holt__node_of(L, 1);
  if (holt__has_readers(node)) return holt__hand_over(L, node, "queue_figures", 4);
  struct figures_list list = {.L = L, .cluster = holt__open_cluster(holt__node_of(L, 1), NULL)};
  uint64_t idle_max = (uint64_t)luaL_checkinteger(L, 2);
  list.from.data = (const uint8_t *)luaL_optlstring(L, 3, NULL, &list.from.len);
  const char *prefix = luaL_optstring(L, 4, NULL);
  lua_newtable(L);
  if (list.cluster == NULL) return 1;
  struct holt_collections *all = holt_cluster_collections(list.cluster);
  if (list.from.data != NULL) {
    holt_queues_holding(all, list.from, add_holder, &list);
  } else if (prefix != NULL) {
    add_named(&list, all, prefix);
  } else {
    holt_queues_monitored(all, idle_max, add_figures, &list);
  }
  return 1;
}

static void add_name(void *arg, const struct holt_object *queue) {
  struct figures_list *list = arg;
  lua_pushstring(list->L, queue->name);
  lua_rawseti(list->L, -2, ++list->count);
}

/* queue_names(node, idle_max) -> the names of the queues of holt_queues_monitored; at a member */
static int l_queue_names(lua_State *L) {
  struct figures_list list = {.L = L, .cluster = holt__open_cluster(holt__node_of(L, 1), NULL)};
  uint64_t idle_max = (uint64_t)luaL_checkinteger(L, 2);
  lua_newtable(L);
  if (list.cluster != NULL)
    holt_queues_monitored(holt_cluster_collections(list.cluster), idle_max, add_name, &list);
  return 1;
}

/* queue_duplicate(node, name, id) -> the number of the earlier job with this id | nil; at a member */
static int l_queue_duplicate(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__node_of(L, 1), NULL);
  const char *name = luaL_checkstring(L, 2);
  struct holt_buf id = holt__check_buf(L, 3);
  if (cluster == NULL || id.len > HOLT_JOB_TEXT_MAX) return 0;
  const struct holt_object *queue = holt_collections_find(holt_cluster_collections(cluster), name);
  if (queue == NULL || queue->kind != HOLT_KIND_QUEUE) return 0;
  uint64_t number = holt_queue_duplicate(queue, id);
  if (number == HOLT_JOB_NONE) return 0;
  lua_pushinteger(L, (lua_Integer)number);
  return 1;
}

/* queue_summary(node, name) -> the figures of the queue without `letters` | nil; at a member */
static int l_queue_summary(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__node_of(L, 1), NULL);
  const char *name = luaL_checkstring(L, 2);
  if (cluster == NULL) return 0;
  const struct holt_object *queue = holt_collections_find(holt_cluster_collections(cluster), name);
  if (queue == NULL || queue->kind != HOLT_KIND_QUEUE) return 0;
  push_figures(L, queue, cluster, false);
  return 1;
}

/* --- Jobs ---------------------------------------------------------------------------------------------- */

/* The queue that the node at 1 and the name at 2 mean: 0 and the queue, NULL if there is none; or a code. */
static int find_queue(lua_State *L, const struct holt_object **queue, uint64_t *now_ms,
                      struct holt_err *err) {
  const char *name = luaL_checkstring(L, 2);
  struct holt_cluster *cluster = holt__open_cluster(holt__node_of(L, 1), err);
  if (cluster == NULL) return HOLT_ECLOSED;
  const struct holt_object *object = holt_collections_find(holt_cluster_collections(cluster), name);
  *queue = object != NULL && object->kind == HOLT_KIND_QUEUE ? object : NULL;
  *now_ms = holt_cluster_clock_ms(cluster);
  return 0;
}

/* queue_job(node, name, number, id, from) -> job | nil | nil, err; see holt_queue_find and _letter_of */
static int l_queue_job(lua_State *L) {
  const struct lua_node *node = holt__node_of(L, 1);
  lua_settop(L, 5);
  if (holt__has_readers(node)) return holt__hand_over(L, node, "queue_job", 5);
  struct holt_buf from;
  from.data = (const uint8_t *)luaL_optlstring(L, 5, "", &from.len);
  uint64_t number = (uint64_t)luaL_checkinteger(L, 3), now_ms;
  struct holt_buf id = holt__check_buf(L, 4);
  const struct holt_object *queue;
  struct holt_job_info job;
  struct holt_err err;
  if (find_queue(L, &queue, &now_ms, &err) != 0) return holt_lua_fail(L, &err);
  if (queue != NULL && from.len > 0) {
    number = holt_queue_letter_of(queue, from, id, number);
    id.len = 0;
  }
  if (queue != NULL && holt_queue_find(queue, id, number, now_ms, &job))
    push_job(L, &job);
  else
    lua_pushnil(L);
  return 1;
}

/* queue_result(node, name, number, id) -> result | nil | nil, err; only at a member */
static int l_queue_result(lua_State *L) {
  uint64_t number = (uint64_t)luaL_checkinteger(L, 3), now_ms;
  struct holt_buf id = holt__check_buf(L, 4);
  const struct holt_object *queue;
  struct holt_job_result result;
  struct holt_err err;
  if (find_queue(L, &queue, &now_ms, &err) != 0) return holt_lua_fail(L, &err);
  if (queue != NULL && holt_queue_result(queue, id, number, now_ms, &result))
    push_result(L, &result);
  else
    lua_pushnil(L);
  return 1;
}

/* queue_has_declaration(node, name, dead, numbers, declarer) -> boolean | nil, err; only at a member */
static int l_queue_has_declaration(lua_State *L) {
  struct holt_buf dead = holt__check_buf(L, 3), numbers = holt__check_buf(L, 4);
  struct holt_options_change asked = {.family = HOLT_OP_DECLARE, .node = holt__check_buf(L, 5)};
  luaL_argcheck(L, numbers.len == HOLT_PAGE_BYTES, 4,
                "internal error: the packed queue options have the wrong length");
  holt_options_page_read(&asked.options, 0, numbers.data, dead);
  const struct holt_object *queue;
  uint64_t now_ms;
  struct holt_err err;
  if (find_queue(L, &queue, &now_ms, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, queue != NULL && holt_queue_has_declaration(queue, &asked));
  return 1;
}

/* queue_declared_options(node, name, declarer) -> options | nil, err; only at a member */
static int l_queue_declared_options(lua_State *L) {
  struct holt_buf declarer = holt__check_buf(L, 3);
  struct holt_queue_options options = {0};
  const struct holt_object *queue;
  uint64_t now_ms;
  struct holt_err err;
  if (find_queue(L, &queue, &now_ms, &err) != 0) return holt_lua_fail(L, &err);
  if (queue != NULL) holt_queue_options_declared_by(queue, declarer, &options);
  push_options(L, &options);
  return 1;
}

/* queue_first_of_key(node, name, key) -> number | nil | nil, err */
static int l_queue_first_of_key(lua_State *L) {
  const struct lua_node *node = holt__node_of(L, 1);
  if (holt__has_readers(node)) return holt__hand_over(L, node, "queue_first_of_key", 3);
  struct holt_buf key = holt__check_buf(L, 3);
  const struct holt_object *queue;
  uint64_t now_ms;
  struct holt_err err;
  if (find_queue(L, &queue, &now_ms, &err) != 0) return holt_lua_fail(L, &err);
  uint64_t number = queue != NULL ? holt_queue_first_of_key(queue, key) : HOLT_JOB_NONE;
  if (number != HOLT_JOB_NONE)
    lua_pushinteger(L, (lua_Integer)number);
  else
    lua_pushnil(L);
  return 1;
}

/* queue_remembers(node, name, id) -> milliseconds | nil, err */
static int l_queue_remembers(lua_State *L) {
  const struct lua_node *node = holt__node_of(L, 1);
  if (holt__has_readers(node)) return holt__hand_over(L, node, "queue_remembers", 3);
  struct holt_buf id = holt__check_buf(L, 3);
  const struct holt_object *queue;
  uint64_t now_ms;
  struct holt_err err;
  if (find_queue(L, &queue, &now_ms, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushinteger(L, queue != NULL ? (lua_Integer)holt_queue_remembers_ms(queue, id, now_ms) : 0);
  return 1;
}

/* queue_times(node, name) -> { wait = { count, …, sum = seconds }, run = the same }, { bound in seconds, … }
 * | nil; at a member */
static int l_queue_times(lua_State *L) {
  const struct holt_object *queue;
  uint64_t now_ms;
  struct holt_err err;
  if (holt__has_readers(holt__node_of(L, 1)) || find_queue(L, &queue, &now_ms, &err) != 0 || queue == NULL)
    return 0;
  lua_createtable(L, 0, 2);
  set_times(L, "wait", &holt_queue_flow(queue)->waits);
  set_times(L, "run", &holt_queue_flow(queue)->runs);
  lua_createtable(L, HOLT_JOB_TIME_BOUNDS, 0);
  for (int i = 0; i < HOLT_JOB_TIME_BOUNDS; i++) {
    lua_pushnumber(L, holt_job_time_bounds_ms[i] / 1e3);
    lua_rawseti(L, -2, i + 1);
  }
  return 2;
}

struct tenant_letters {
  struct holt_buf from, tenant;
  uint64_t count;
};

static void add_tenant_letters(void *arg, const struct holt_object *holder) {
  struct tenant_letters *letters = arg;
  letters->count += holt_queue_tenant_letters(holder, letters->from, letters->tenant);
}

/* queue_tenant(node, name, tenant) -> { ready, waiting, delayed, leased, dead, failing, is_paused,
 * pause_ms } | nil, err */
static int l_queue_tenant(lua_State *L) {
  static const struct holt_object nothing = {.kind = HOLT_KIND_QUEUE};
  const struct lua_node *node = holt__node_of(L, 1);
  if (holt__has_readers(node)) return holt__hand_over(L, node, "queue_tenant", 3);
  struct holt_buf tenant, name = holt_buf_text(luaL_checkstring(L, 2));
  tenant.data = (const uint8_t *)luaL_checklstring(L, 3, &tenant.len);
  luaL_argcheck(L, tenant.len > 0 && tenant.len <= HOLT_JOB_TENANT_MAX, 3, "the tenant is empty or too long");
  const struct holt_object *queue;
  uint64_t now_ms = 0;
  struct holt_err err;
  if (find_queue(L, &queue, &now_ms, &err) != 0) return holt_lua_fail(L, &err);
  struct holt_tenant_summary summary;
  holt_queue_tenant(queue != NULL ? queue : &nothing, tenant, now_ms, &summary);
  struct holt_collections *all = holt_cluster_collections(holt__open_cluster(holt__node_of(L, 1), NULL));
  struct tenant_letters letters = {.from = name, .tenant = tenant};
  holt_queues_holding(all, name, add_tenant_letters, &letters);
  lua_createtable(L, 0, 7);
  for (int state = 1; state < HOLT_JOB_STATES; state++)
    holt__set_integer(L, STATES[state], summary.counts[state]);
  holt__set_integer(L, "dead", letters.count);
  if (summary.pause_ms != 0) holt__set_integer(L, "pause_ms", summary.pause_ms);
  holt__set_integer(L, "failing", summary.failing);
  holt__set_bool(L, "is_paused", summary.is_paused);
  return 1;
}

/* A text of the table at `at`, or an empty one. It stays on the stack. */
static struct holt_buf check_text_field(lua_State *L, int at, const char *name, size_t len_max) {
  struct holt_buf text = {0};
  if (lua_getfield(L, at, name) == LUA_TNIL) return text;
  text.data = (const uint8_t *)lua_tolstring(L, -1, &text.len);
  luaL_argcheck(L, text.data != NULL && text.len <= len_max, at, "a job filter is too long or not a string");
  return text;
}

/* { tenant, from, after, is_failing } */
static void check_filter(lua_State *L, int at, struct holt_job_filter *filter) {
  luaL_checktype(L, at, LUA_TTABLE);
  filter->tenant = check_text_field(L, at, "tenant", HOLT_JOB_TENANT_MAX);
  filter->from = check_text_field(L, at, "from", UINT8_MAX);
  filter->after = check_text_field(L, at, "after", HOLT_JOB_POSITION_MAX);
  lua_getfield(L, at, "is_failing");
  filter->is_failing = lua_toboolean(L, -1);
}

/* queue_view(node, name, state, filter) -> view, { kind, options, is_paused, paused_tenants, next, size } |
 * nil | nil, err. With a filter the second result is { is_filtered }. */
static int l_queue_view(lua_State *L) {
  const struct lua_node *node = holt__node_of(L, 1);
  if (holt__has_readers(node)) return holt__hand_over(L, node, "queue_view", 4);
  struct holt_job_filter filter = {.state = luaL_checkoption(L, 3, STATES[0], STATES)};
  lua_settop(L, 4);
  bool is_filtered = !lua_isnil(L, 4);
  if (is_filtered) check_filter(L, 4, &filter);
  filter.is_by_arrival = !is_filtered && filter.state == 0; /* An import needs this order. */
  struct holt_queue_view **view = lua_newuserdatauv(L, sizeof(void *), 0);
  *view = NULL;
  luaL_setmetatable(L, VIEW);
  const struct holt_object *queue;
  uint64_t now_ms, counts[HOLT_JOB_STATES], size = 0;
  struct holt_err err;
  if (find_queue(L, &queue, &now_ms, &err) != 0) return holt_lua_fail(L, &err);
  if (queue == NULL) {
    lua_pushnil(L);
    return 1;
  }
  *view = holt_queue_view_select(queue, &filter, now_ms);
  if (is_filtered) {
    lua_createtable(L, 0, 1);
    holt__set_bool(L, "is_filtered", true);
    return 2;
  }
  struct holt_queue_summary summary;
  holt_queue_summarize(queue, now_ms, &summary);
  holt_queue_count(queue, counts, NULL, NULL);
  for (int i = 1; i < HOLT_JOB_STATES; i++) size += counts[i];
  lua_createtable(L, 0, 5);
  set_text(L, "kind", holt_buf_text(holt_kind_name(queue->kind)));
  holt__set_buf(L, "options", queue->options);
  holt__set_bool(L, "is_paused", summary.is_paused);
  holt__set_bool(L, "has_results", holt_queue_has_results(queue));
  if (summary.pause_ms != 0) holt__set_integer(L, "pause_ms", summary.pause_ms);
  set_settings(L, queue);
  set_text(L, "declared", holt_queue_declared(queue, (uint8_t[HOLT_PAGES * HOLT_DIGESTS_BYTES]){0}));
  set_pauses(L, queue, now_ms, SIZE_MAX);
  holt__set_integer(L, "next", queue->tail);
  holt__set_integer(L, "size", size);
  return 2;
}

/* One step of a view: pushes what it finds, and adds the bytes of its texts. */
static enum holt_view_step step_job(lua_State *L, struct holt_queue_view *view, size_t *bytes) {
  struct holt_job_info job;
  enum holt_view_step step = holt_queue_view_job(view, &job);
  if (step != HOLT_VIEW_FOUND) return step;
  push_job(L, &job);
  set_text(L, "position", holt_queue_view_position(view));
  *bytes += job.body.len + job.key.len + job.id.len + job.error.len + job.traceback.len + job.from.len +
            job.tenant.len + job.history.len + job.reply.len + job.context.len;
  return step;
}

static enum holt_view_step step_id(lua_State *L, struct holt_queue_view *view, size_t *bytes) {
  struct holt_job_id id;
  enum holt_view_step step = holt_queue_view_id(view, &id);
  if (step != HOLT_VIEW_FOUND) return step;
  lua_createtable(L, 0, 3);
  set_text(L, "id", id.id);
  holt__set_integer(L, "number", id.number);
  holt__set_integer(L, "remember_ms", id.left_ms);
  *bytes += id.id.len;
  return step;
}

static enum holt_view_step step_result(lua_State *L, struct holt_queue_view *view, size_t *bytes) {
  struct holt_job_result result;
  enum holt_view_step step = holt_queue_view_result(view, &result);
  if (step != HOLT_VIEW_FOUND) return step;
  push_result(L, &result);
  *bytes += result.id.len + result.value.len + result.error.len;
  return step;
}

static int read_page(lua_State *L,
                     enum holt_view_step (*next)(lua_State *, struct holt_queue_view *, size_t *)) {
  struct holt_queue_view **view = luaL_checkudata(L, 1, VIEW);
  lua_Integer most = luaL_checkinteger(L, 2), count = 0;
  luaL_argcheck(L, most > 0, 2, "internal error: the page size must be above 0");
  lua_newtable(L);
  size_t bytes = 0;
  for (enum holt_view_step step; bytes < (uint64_t)most; bytes += STEP_BYTES) {
    if (*view == NULL || (step = next(L, *view, &bytes)) == HOLT_VIEW_END) break;
    if (step == HOLT_VIEW_FOUND) lua_rawseti(L, -2, ++count);
  }
  if (bytes == 0) lua_pushnil(L);
  return 1;
}

/* view:jobs(bytes) -> the next jobs, about so many bytes of them; maybe none | nil at the end */
static int l_view_jobs(lua_State *L) {
  return read_page(L, step_job);
}

/* view:ids(bytes) -> the same for { id, number, remember_ms } */
static int l_view_ids(lua_State *L) {
  return read_page(L, step_id);
}

/* view:results(bytes) -> the same for results */
static int l_view_results(lua_State *L) {
  return read_page(L, step_result);
}

static int l_view_close(lua_State *L) {
  struct holt_queue_view **view = luaL_checkudata(L, 1, VIEW);
  holt_queue_view_free(*view);
  *view = NULL;
  return 0;
}

void holt__binding_jobs(lua_State *L) {
  static const luaL_Reg methods[] = {{"jobs", l_view_jobs},
                                     {"ids", l_view_ids},
                                     {"results", l_view_results},
                                     {"close", l_view_close},
                                     {NULL, NULL}};
  static const luaL_Reg functions[] = {{"object_jobs", l_object_jobs},
                                       {"queue_figures", l_queue_figures},
                                       {"queue_names", l_queue_names},
                                       {"queue_declared_options", l_queue_declared_options},
                                       {"queue_duplicate", l_queue_duplicate},
                                       {"queue_summary", l_queue_summary},
                                       {"queue_first_of_key", l_queue_first_of_key},
                                       {"queue_has_declaration", l_queue_has_declaration},
                                       {"queue_job", l_queue_job},
                                       {"queue_remembers", l_queue_remembers},
                                       {"queue_result", l_queue_result},
                                       {"queue_tenant", l_queue_tenant},
                                       {"queue_times", l_queue_times},
                                       {"queue_view", l_queue_view},
                                       {NULL, NULL}};
  holt__make_closable(L, VIEW, methods, l_view_close);
  lua_pushvalue(L, -2);
  lua_pushvalue(L, -2);
  luaL_setfuncs(L, functions, 1);
  lua_pop(L, 1);
}
