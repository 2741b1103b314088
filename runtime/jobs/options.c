/* options.c - storing the options of a queue, and what holds all its jobs back: a pause, and the rate.
 *
 * A reserve names the policy of its lease, so that the right to its dead letter queue can be checked. It also
 * names the stamp of the stored options from which its handle has made that policy. With another stamp it is
 * refused, and the handle reads the options again.
 *
 * Options are no content: storing them leaves the queue's revision, on which transactions depend. */
#include <string.h>

#include "jobs/declared_impl.h"
#include "jobs/settings.h"
#include "jobs/tenant.h"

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
  holt__run_open(run, queue);
  queue->revision = revision;
  holt__object_add_hash(run->c, queue);
}

static bool are_same(const struct holt_queue_settings *a, const struct holt_queue_settings *b) {
  if (memcmp(a->numbers, b->numbers, sizeof a->numbers) != 0 || a->dead.len != b->dead.len) return false;
  return a->dead.len == 0 || memcmp(a->dead.data, b->dead.data, a->dead.len) == 0;
}

/* One set of options: those of enum holt_queue_option, or of enum holt_more_option. */
struct page {
  struct holt_buf options_key, declared_key;
  bool is_more;
};

static struct page page_of(uint8_t op) {
  bool is_more =
      op == HOLT_OP_CONFIGURE_MORE || op == HOLT_OP_DECLARE_MORE || op == HOLT_OP_DECLARE_BACK_MORE;
  if (is_more) return (struct page){HOLT__MORE_OPTIONS_KEY, HOLT__MORE_DECLARED_KEY, true};
  return (struct page){HOLT__OPTIONS_KEY, HOLT__DECLARED_KEY, false};
}

static void note_concurrency(struct holt_object *queue) {
  struct holt_queue_settings more;
  holt__settings_read(holt__settings_item(queue, HOLT__MORE_OPTIONS_KEY), &more);
  uint64_t limit = more.numbers[HOLT_OPTION_CONCURRENCY];
  queue->tallies[HOLT__CONCURRENCY] = limit != HOLT_JOB_NONE ? limit : 0;
}

static void put_settings(struct holt__run *run, struct holt_object *queue, const struct holt__op *op,
                         struct holt_buf key, const struct holt_queue_settings *settings) {
  struct holt_writer out = {0};
  for (int i = 0; i < HOLT_OPTION_DEAD; i++) holt_write_u64(&out, settings->numbers[i]);
  if (settings->dead.len > 0) holt_write_bytes(&out, settings->dead.data, settings->dead.len);
  put_item(run, queue, op, key, holt_buf(out.data, out.len));
  holt_writer_free(&out);
}

static void store(struct holt__run *run, struct holt_object *queue, const struct holt__op *op,
                  const struct holt_queue_settings *settings) {
  struct page page = page_of(op->op);
  struct holt_queue_settings before;
  holt_queue_settings(queue, &before);
  if (page.is_more) put_settings(run, queue, op, HOLT__OPTIONS_KEY, &before); /* This changes the stamp. */
  put_settings(run, queue, op, page.options_key, settings);
  if (page.is_more)
    note_concurrency(queue);
  else if (before.numbers[HOLT_OPTION_TENANT_WORKERS] != settings->numbers[HOLT_OPTION_TENANT_WORKERS] ||
           before.numbers[HOLT_OPTION_TENANT_RATE] != settings->numbers[HOLT_OPTION_TENANT_RATE])
    holt__tenants_review(run, queue);
  holt__flow_stir(run->c, queue);
  wake(run, queue);
}

static void load(const struct holt_object *queue, struct page page, struct holt_queue_settings *settings,
                 struct holt__declared *declared) {
  const struct holt_item *item = holt__settings_item(queue, page.declared_key);
  holt__settings_read(holt__settings_item(queue, page.options_key), settings);
  holt__declared_read(declared, item ? holt_item_value(item) : holt_buf(NULL, 0), settings);
}

static void configure(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_queue_settings before;
  struct holt__declared declared;
  struct page page = page_of(op->op);
  load(queue, page, &before, &declared);
  struct holt_queue_settings settings = before;
  if (op->numbers[0] == HOLT_OPTION_DEAD)
    settings.dead = op->texts[0];
  else
    settings.numbers[op->numbers[0]] = op->numbers[1];
  bool is_changed = !are_same(&settings, &before);
  if (is_changed) {
    /* Without the record the new value would count as that of a script. */
    if (run->c->version >= 5 && !holt__settings_item(queue, page.declared_key))
      put_item(run, queue, op, page.declared_key, holt__declared_bytes(&declared));
    store(run, queue, op, &settings);
  }
  holt__run_answer(run, is_changed, NULL);
}

/* --- The options of scripts ---------------------------------------------------------------------------- */

bool holt__declaration_is_fitting(const struct holt__op *op) {
  if (op->op == HOLT_OP_DECLARE_BACK || op->op == HOLT_OP_DECLARE_BACK_MORE)
    return op->texts[0].len == HOLT_DIGESTS_BYTES;
  if (op->texts[0].len > UINT8_MAX || op->texts[1].len != HOLT_OPTION_NUMBERS_BYTES) return false;
  for (size_t at = 0; at < HOLT_OPTION_NUMBERS_BYTES; at += 8) {
    uint64_t number = holt_get_u64(op->texts[1].data + at);
    if (number > HOLT__FAR_MS && number != HOLT_JOB_NONE) return false;
  }
  return true;
}

static void declare(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_declaration declaration = {
      .dead = op->texts[0], .numbers = op->texts[1], .node = op->texts[2], .is_member = op->numbers[0] != 0};
  struct holt_queue_settings before;
  struct holt__declared declared;
  struct page page = page_of(op->op);
  load(queue, page, &before, &declared);
  struct holt_queue_settings settings = before;
  bool is_news = holt__declared_add(&declared, &declaration, &settings);
  if (is_news) put_item(run, queue, op, page.declared_key, holt__declared_bytes(&declared));
  if (!are_same(&settings, &before)) store(run, queue, op, &settings);
  holt__run_answer(run, is_news, NULL);
}

static void declare_back(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_queue_settings settings;
  struct holt__declared declared;
  struct page page = page_of(op->op);
  load(queue, page, &settings, &declared);
  holt__declared_import(&declared, op->texts[0]);
  put_item(run, queue, op, page.declared_key, holt__declared_bytes(&declared));
  if (settings.stamp == 0) store(run, queue, op, &settings); /* An operator has removed all options. */
  holt__run_answer(run, true, NULL);
}

bool holt_queue_has_declaration(const struct holt_object *queue, const struct holt_declaration *declaration) {
  struct holt_queue_settings settings;
  struct holt__declared declared;
  load(queue, page_of(HOLT_OP_DECLARE), &settings, &declared);
  return !holt__declared_add(&declared, declaration, &settings);
}

static struct holt_buf overridden_digests(const struct holt_object *queue, struct page page) {
  struct holt_queue_settings settings;
  struct holt__declared declared;
  load(queue, page, &settings, &declared);
  const struct holt_item *item = holt__settings_item(queue, page.declared_key);
  if (!item || !holt__declared_is_overridden(&declared, &settings)) return holt_buf(NULL, 0);
  return holt_buf(holt_item_value(item).data, HOLT_DIGESTS_BYTES);
}

struct holt_buf holt_queue_declared(const struct holt_object *queue) {
  return overridden_digests(queue, page_of(HOLT_OP_DECLARE));
}

struct holt_buf holt_queue_declared_more(const struct holt_object *queue) {
  return overridden_digests(queue, page_of(HOLT_OP_DECLARE_MORE));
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
  holt__run_open(run, queue);
  queue->numbers[HOLT__PAUSED] = is_paused;
  holt__run_shut(run, queue);
  holt__flow_stir(run->c, queue);
  if (!is_paused && run->c->version >= 4) wake(run, queue);
}

static void pause_for(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  uint64_t until_ms = holt__job_after(run, op->numbers[0]), before_ms = holt__queue_resumes_ms(queue);
  bool is_longer = queue->numbers[HOLT__PAUSED] == 0 || (before_ms != 0 && until_ms > before_ms);
  if (is_longer) holt__queue_pause(run, queue, true, until_ms);
  holt__run_answer(run, is_longer, NULL);
}

void holt__options_restored(struct holt_collections *c, struct holt_object *queue,
                            const struct holt_item *item) {
  if (item == holt__settings_item(queue, HOLT__PAUSE_KEY))
    holt__due_add(c, queue, holt__queue_resumes_ms(queue), PAUSE_REF);
  if (holt__is_same(holt_item_key(item), HOLT__MORE_OPTIONS_KEY)) note_concurrency(queue);
}

/* --- Reserving ----------------------------------------------------------------------------------------- */

/* Before version 4: numbers[HOLT__SLOT_US] is the next slot, and a second can have a tenth too many. */
static uint64_t hold_back_loosely_ms(struct holt__run *run, struct holt_object *queue, uint64_t rate) {
  if (rate == 0) return 0;
  uint64_t now_us = run->c->now_ms * 1000, next_us = queue->numbers[HOLT__SLOT_US];
  if (next_us > now_us + BURST_US) return (next_us - now_us - BURST_US) / 1000 + 1;
  holt__run_open(run, queue);
  queue->numbers[HOLT__SLOT_US] = (next_us > now_us ? next_us : now_us) + 1000000000 / rate;
  holt__run_shut(run, queue);
  return 0;
}

static uint64_t hold_back_ms(struct holt__run *run, struct holt_object *queue, uint64_t rate) {
  uint64_t last_us = queue->numbers[HOLT__SLOT_US],
           wait_ms = holt__rate_wait_ms(last_us, rate, run->c->now_ms);
  if (rate == 0 || wait_ms > 0) return wait_ms;
  holt__run_open(run, queue);
  queue->numbers[HOLT__SLOT_US] = holt__rate_count(last_us, rate, run->c->now_ms);
  holt__run_shut(run, queue);
  return 0;
}

bool holt__queue_admits(struct holt__run *run, struct holt_object *queue, uint64_t pace, bool has_job) {
  struct holt_queue_settings stored;
  holt_queue_settings(queue, &stored);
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
    wait_ms = hold_back_ms(run, queue, holt__setting_or(&stored, HOLT_OPTION_RATE, own_rate));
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
  struct holt_item *options = holt__settings_item(queue, HOLT__OPTIONS_KEY);
  uint64_t until_ms = holt__queue_resumes_ms(queue);
  if (options) holt_item_hold(options);
  struct holt_tree before = holt_tree_share(&queue->sides[HOLT__MORE]);
  holt__op_clear.run(run, queue, op);
  if (run->is_silent) holt__queue_tell_revoked(run, queue); /* Nobody has heard of the clear. */
  keep_item(run, queue, &before, HOLT__DECLARED_KEY);
  keep_item(run, queue, &before, HOLT__MORE_DECLARED_KEY);
  keep_item(run, queue, &before, HOLT__MORE_OPTIONS_KEY);
  note_concurrency(queue);
  holt__tenants_keep_pauses(run, queue, &before);
  holt_tree_bury(&before, &run->c->grave);
  if (options) holt__run_side_put(run, queue, HOLT__MORE, HOLT__OPTIONS_KEY, holt_item_value(options));
  if (until_ms != 0) holt__queue_pause(run, queue, true, until_ms);
  holt_item_drop(options);
}

const struct holt__op_type holt__op_configure = {
    {.name = "configure", .op = HOLT_OP_CONFIGURE, .numbers = 2, .texts = 1, .version = 4}, configure};
const struct holt__op_type holt__op_declare = {
    {.name = "declare", .op = HOLT_OP_DECLARE, .numbers = 1, .texts = 3, .version = 5}, declare};
const struct holt__op_type holt__op_declare_back = {
    {.name = "declare_back", .op = HOLT_OP_DECLARE_BACK, .texts = 1, .version = 5}, declare_back};
const struct holt__op_type holt__op_pause_for = {
    {.name = "pause_for", .op = HOLT_OP_PAUSE_FOR, .numbers = 1, .version = 4}, pause_for};
const struct holt__op_type holt__op_configure_more = {
    {.name = "configure_more", .op = HOLT_OP_CONFIGURE_MORE, .numbers = 2, .version = 6}, configure};
const struct holt__op_type holt__op_declare_more = {
    {.name = "declare_more", .op = HOLT_OP_DECLARE_MORE, .numbers = 1, .texts = 3, .version = 6}, declare};
const struct holt__op_type holt__op_declare_back_more = {
    {.name = "declare_back_more", .op = HOLT_OP_DECLARE_BACK_MORE, .texts = 1, .version = 6}, declare_back};
