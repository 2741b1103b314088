/* options.c - storing the options of a queue, and what holds all its jobs back: a pause, and the rate.
 *
 * A reserve names the policy of its lease, so that the right to its dead letter queue can be checked. It also
 * names the stamp of the stored options from which its handle has made that policy. With another stamp it is
 * refused, and the handle reads the options again.
 *
 * Options are no content: storing them leaves the queue's revision, on which transactions depend. */
#include <string.h>

#include "objects/jobs/format/declared.h"
#include "objects/jobs/format/settings.h"
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/lifecycle/lifecycle.h"

enum { PAUSED_MS = 1000, BURST_US = 100000 };

#define PAUSE_REF holt_buf((const uint8_t[]){HOLT__REF_PAUSE}, 1)

/* --- Options ------------------------------------------------------------------------------------------- */

/* Waiting workers ask again. Listeners hear nothing. */
static void wake(struct holt__run *run, struct holt_object *queue) {
  if (run->c->on_change && queue->watchers > 0)
    run->c->on_change(run->c->arg, queue, HOLT_CHANGE_INSERT, NULL, NULL, run->revision);
}

/* Put an item, and leave the queue's revision. */
static void put_item(struct holt__run *run, struct holt_object *queue, const struct holt__op *op,
                     struct holt_buf key, struct holt_buf value) {
  bool is_new = run->uses[op->object] == 0; /* the command has created it for this operation */
  uint64_t revision = is_new ? 0 : queue->revision;
  holt__run_side_put(run, queue, HOLT__MORE, key, value);
  queue->revision = revision;
  holt__object_changed(run->c, queue);
}

static bool is_same(const struct holt_queue_options *a, const struct holt_queue_options *b, int option) {
  if (option == HOLT_OPTION_DEAD) return holt_buf_is_equal(a->dead, b->dead);
  return a->has[option] == b->has[option] && a->numbers[option] == b->numbers[option];
}

static bool are_same(const struct holt_queue_options *a, const struct holt_queue_options *b) {
  for (int option = 0; option < HOLT_PAGES * HOLT_PAGE_OPTIONS; option++)
    if (!is_same(a, b, option)) return false;
  return true;
}

/* holt's own queues hold work that was accepted before, so they have no bound. */
static bool is_internal(const struct holt_object *queue) {
  return strncmp(queue->name, "workflow.", strlen("workflow.")) == 0 ||
         strncmp(queue->name, "holt.", strlen("holt.")) == 0;
}

static void note_limits(struct holt_object *queue) {
  queue->tallies[HOLT__CONCURRENCY] = holt__queue_option(queue, HOLT_OPTION_CONCURRENCY);
  queue->bound = is_internal(queue) ? 0 : holt__queue_option(queue, HOLT_OPTION_MAX_JOBS);
}

static void put_page(struct holt__run *run, struct holt_object *queue, const struct holt__op *op, int page,
                     const struct holt_queue_options *options) {
  struct holt_writer out = {0};
  struct holt_buf text = holt__options_page_write(options, page, holt_writer_grow(&out, HOLT_PAGE_BYTES));
  if (text.len > 0) holt_write_bytes(&out, text.data, text.len);
  put_item(run, queue, op, HOLT__OPTIONS_KEY(page), holt_buf(out.data, out.len));
  holt_writer_free(&out);
}

static void store(struct holt__run *run, struct holt_object *queue, const struct holt__op *op, int page,
                  const struct holt_queue_options *options) {
  struct holt_queue_options before;
  holt_queue_options(queue, &before);
  if (page > 0) put_page(run, queue, op, 0, &before); /* This changes the stamp. */
  put_page(run, queue, op, page, options);
  note_limits(queue);
  if (!is_same(&before, options, HOLT_OPTION_TENANT_WORKERS) ||
      !is_same(&before, options, HOLT_OPTION_TENANT_RATE))
    holt__tenants_review(run, queue);
  if (!is_same(&before, options, HOLT_OPTION_MAX_JOBS)) /* Waiting producers check for room again. */
    holt__result_tell(run, queue, HOLT_JOB_NONE);
  holt__flow_stir(run->c, queue);
  wake(run, queue);
}

/* Returns whether the queue has a record of the declarations in this page. */
static bool load(const struct holt_object *queue, int page, struct holt_queue_options *options,
                 struct holt__declared *declared) {
  const struct holt_item *item = holt__settings_item(queue, HOLT__DECLARED_KEY(page));
  holt_queue_options(queue, options);
  holt__declared_read(declared, page, item ? holt_item_value(item) : holt_buf(NULL, 0), options);
  return item != NULL;
}

void holt__op_configure(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_options_change change = holt__options_change_read(op);
  struct holt_queue_options options;
  struct holt__declared declared;
  bool has_record = load(queue, change.page, &options, &declared);
  bool is_changed = !is_same(&options, &change.options, change.option);
  if (is_changed) {
    /* Without the record the new value would count as that of a script. */
    if (run->c->version >= 5 && !has_record)
      put_item(run, queue, op, HOLT__DECLARED_KEY(change.page), holt__declared_bytes(&declared));
    holt__option_copy(&options, &change.options, change.option);
    store(run, queue, op, change.page, &options);
  }
  holt__run_answer(run, is_changed, NULL);
}

/* --- The options of scripts ---------------------------------------------------------------------------- */

void holt__op_declare(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_options_change change = holt__options_change_read(op);
  struct holt_queue_options before;
  struct holt__declared declared;
  load(queue, change.page, &before, &declared);
  struct holt_queue_options options = before;
  bool is_news = holt__declared_add(&declared, &change, &options);
  if (is_news) put_item(run, queue, op, HOLT__DECLARED_KEY(change.page), holt__declared_bytes(&declared));
  if (!are_same(&options, &before)) store(run, queue, op, change.page, &options);
  holt__run_answer(run, is_news, NULL);
}

void holt__op_set_options(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  if (holt__options_change_read(op).family == HOLT_OP_DECLARE)
    holt__op_declare(run, queue, op);
  else
    holt__op_configure(run, queue, op);
}

void holt__op_declare_back(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_options_change change = holt__options_change_read(op);
  struct holt_queue_options options;
  struct holt__declared declared;
  load(queue, change.page, &options, &declared);
  holt__declared_import(&declared, change.digests);
  put_item(run, queue, op, HOLT__DECLARED_KEY(change.page), holt__declared_bytes(&declared));
  if (!holt__settings_item(queue, HOLT__OPTIONS_KEY(change.page))) /* An operator has removed all options. */
    store(run, queue, op, change.page, &options);
  holt__run_answer(run, true, NULL);
}

bool holt_queue_has_declaration(const struct holt_object *queue,
                                const struct holt_options_change *declaration) {
  struct holt_queue_options options;
  struct holt__declared declared;
  load(queue, declaration->page, &options, &declared);
  return !holt__declared_add(&declared, declaration, &options);
}

void holt_queue_options_declared_by(const struct holt_object *queue, struct holt_buf node,
                                    struct holt_queue_options *out) {
  *out = (struct holt_queue_options){0};
  for (int page = 0; page < HOLT_PAGES; page++) {
    struct holt_queue_options options;
    struct holt__declared declared;
    load(queue, page, &options, &declared);
    for (int place = 0; place < HOLT_PAGE_OPTIONS; place++)
      if (holt__declared_is_by(&declared, node, &options, place))
        holt__option_copy(out, &options, page * HOLT_PAGE_OPTIONS + place);
  }
}

struct holt_buf holt_queue_declared(const struct holt_object *queue,
                                    uint8_t room[HOLT_PAGES * HOLT_DIGESTS_BYTES]) {
  size_t len = 0;
  memset(room, 0, (size_t)HOLT_PAGES * HOLT_DIGESTS_BYTES);
  for (int page = 0; page < HOLT_PAGES; page++) {
    struct holt_queue_options options;
    struct holt__declared declared;
    if (!load(queue, page, &options, &declared) || !holt__declared_is_overridden(&declared, &options))
      continue;
    len = (size_t)(page + 1) * HOLT_DIGESTS_BYTES;
    memcpy(room + len - HOLT_DIGESTS_BYTES, declared.stored.last, HOLT_DIGESTS_BYTES);
  }
  return holt_buf(room, len);
}

/* --- Pauses -------------------------------------------------------------------------------------------- */

void holt__queue_pause(struct holt__run *run, struct holt_object *queue, bool is_paused, uint64_t until_ms) {
  uint64_t before_ms = holt__queue_resumes_ms(queue);
  if (before_ms != 0) {
    holt__due_remove(run->c, queue, before_ms, PAUSE_REF);
    holt__run_side_take(run, queue, HOLT__MORE, HOLT__PAUSE_KEY);
  }
  if (until_ms != 0) {
    uint8_t bytes[8];
    holt_put_u64(bytes, until_ms);
    holt__run_side_put(run, queue, HOLT__MORE, HOLT__PAUSE_KEY, holt_buf(bytes, sizeof bytes));
    holt__due_add(run->c, queue, until_ms, PAUSE_REF);
  }
  queue->numbers[HOLT__PAUSED] = is_paused;
  holt__run_changed(run, queue);
  holt__flow_stir(run->c, queue);
  if (!is_paused && run->c->version >= 4) wake(run, queue);
}

void holt__op_pause_for(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  uint64_t until_ms = holt__job_after(run, op->numbers[0]), before_ms = holt__queue_resumes_ms(queue);
  bool is_longer = queue->numbers[HOLT__PAUSED] == 0 || (before_ms != 0 && until_ms > before_ms);
  if (is_longer) holt__queue_pause(run, queue, true, until_ms);
  holt__run_answer(run, is_longer, NULL);
}

void holt__options_restored(struct holt_collections *c, struct holt_object *queue,
                            const struct holt_item *item) {
  if (item == holt__settings_item(queue, HOLT__PAUSE_KEY))
    holt__due_add(c, queue, holt__queue_resumes_ms(queue), PAUSE_REF);
  if (holt_buf_is_equal(holt_item_key(item), HOLT__OPTIONS_KEY(1))) note_limits(queue);
}

/* --- Reserving ----------------------------------------------------------------------------------------- */

/* Before version 4: numbers[HOLT__SLOT_US] is the next slot, and a second can have a tenth too many. */
static uint64_t hold_back_loosely_ms(struct holt__run *run, struct holt_object *queue, uint64_t rate) {
  if (rate == 0) return 0;
  uint64_t now_us = run->c->now_ms * 1000, next_us = queue->numbers[HOLT__SLOT_US];
  if (next_us > now_us + BURST_US) return (next_us - now_us - BURST_US) / 1000 + 1;
  queue->numbers[HOLT__SLOT_US] = (next_us > now_us ? next_us : now_us) + 1000000000 / rate;
  holt__run_changed(run, queue);
  return 0;
}

static uint64_t hold_back_ms(struct holt__run *run, struct holt_object *queue, uint64_t rate) {
  uint64_t last_us = queue->numbers[HOLT__SLOT_US],
           wait_ms = holt__rate_wait_ms(last_us, rate, run->c->now_ms);
  if (rate == 0 || wait_ms > 0) return wait_ms;
  queue->numbers[HOLT__SLOT_US] = holt__rate_count(last_us, rate, run->c->now_ms);
  holt__run_changed(run, queue);
  return 0;
}

bool holt__queue_admits(struct holt__run *run, struct holt_object *queue, uint64_t pace, bool has_job) {
  struct holt_queue_options stored;
  holt_queue_options(queue, &stored);
  bool has_stamp = pace & HOLT_PACE_HAS_STAMP;
  uint64_t wait_ms = 0, own_rate = !has_stamp ? pace : stored.stamp == 0 ? pace & UINT32_MAX : 0;
  if (queue->numbers[HOLT__PAUSED] != 0) {
    uint64_t until_ms = holt__queue_resumes_ms(queue), now_ms = run->c->now_ms;
    wait_ms = until_ms > now_ms && until_ms - now_ms < PAUSED_MS ? until_ms - now_ms : PAUSED_MS;
  } else if (has_job && run->c->version < 4) {
    wait_ms = hold_back_loosely_ms(run, queue, pace);
  } else if (has_job && has_stamp && (pace >> 32 & HOLT__STAMP_MAX) != stored.stamp) {
    wait_ms = HOLT_JOB_NONE;
  } else if (has_job) {
    wait_ms =
        hold_back_ms(run, queue, stored.has[HOLT_OPTION_RATE] ? stored.numbers[HOLT_OPTION_RATE] : own_rate);
  }
  if (has_job && wait_ms == 0) return true;
  holt__job_answer(run, false, wait_ms);
  return false;
}

/* --- Clearing ------------------------------------------------------------------------------------------ */

void holt__queue_tell_revoked(struct holt__run *run, struct holt_object *queue) {
  if (run->c->on_change && queue->watchers > 0)
    run->c->on_change(run->c->arg, queue, HOLT_CHANGE_REVOKE, NULL, NULL, run->revision);
}

static void keep_item(struct holt__run *run, struct holt_object *queue, const struct holt_tree *before,
                      struct holt_buf key) {
  const struct holt_item *item = holt_tree_get(before, key);
  if (item) holt__run_side_put(run, queue, HOLT__MORE, key, holt_item_value(item));
}

void holt__options_clear_rest(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  uint64_t until_ms = holt__queue_resumes_ms(queue);
  struct holt_tree before = holt_tree_share(&queue->sides[HOLT__MORE]);
  holt__op_clear.run(run, queue, op);
  if (run->is_silent) holt__queue_tell_revoked(run, queue); /* Nobody has heard of the clear. */
  keep_item(run, queue, &before, HOLT__DECLARED_KEY(0));
  keep_item(run, queue, &before, HOLT__DECLARED_KEY(1));
  keep_item(run, queue, &before, HOLT__OPTIONS_KEY(1));
  note_limits(queue);
  holt__tenants_keep_pauses(run, queue, &before);
  keep_item(run, queue, &before, HOLT__OPTIONS_KEY(0));
  holt_tree_bury(&before, &run->c->grave);
  if (until_ms != 0) holt__queue_pause(run, queue, true, until_ms);
}
