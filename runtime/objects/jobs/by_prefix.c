/* by_prefix.c - see by_prefix.h. It reads the keys that id.c, index.c and result.c describe. */
#include "objects/jobs/by_prefix.h"

#include "objects/jobs/jobs_impl.h"

enum { LETTER_HEAD_BYTES = 3, NUMBER_BYTES = 8 };

struct search {
  const struct holt_object *queue;
  struct holt_buf prefix;
  holt_job_found_cb cb;
  void *arg;
  bool has_found, is_over;
  uint8_t room[LETTER_HEAD_BYTES + HOLT_JOB_TEXT_MAX];
};

static bool begins_with(struct holt_buf text, struct holt_buf prefix) {
  return text.len >= prefix.len && memcmp(text.data, prefix.data, prefix.len) == 0;
}

static void report(struct search *s, enum holt_job_form form, struct holt_buf id, uint64_t number) {
  s->has_found = true;
  s->is_over = !s->cb(s->arg, form, id, number);
}

/* Stand before the keys that begin with `head` and the prefix, and return that beginning. */
static struct holt_buf seek(struct search *s, struct holt_cursor *cursor, const struct holt_tree *tree,
                            struct holt_buf head) {
  if (head.len > 0) memcpy(s->room, head.data, head.len);
  memcpy(s->room + head.len, s->prefix.data, s->prefix.len);
  struct holt_buf start = holt_buf(s->room, head.len + s->prefix.len);
  holt_cursor_seek(cursor, tree, start);
  return start;
}

static const struct holt_item *next(const struct search *s, struct holt_cursor *cursor,
                                    struct holt_buf start) {
  const struct holt_item *item = s->is_over ? NULL : holt_cursor_next(cursor);
  return item && begins_with(holt_item_key(item), start) ? item : NULL;
}

static void find_jobs(struct search *s) {
  struct holt_cursor cursor;
  struct holt_buf start = seek(s, &cursor, &s->queue->sides[HOLT__IDS], holt_buf(NULL, 0));
  for (const struct holt_item *item; (item = next(s, &cursor, start)) != NULL;) {
    struct holt__id known;
    if (holt__id_read(item, &known) && holt__id_has_job(s->queue, holt_item_key(item), known))
      report(s, HOLT_FORM_JOB, holt_item_key(item), known.number);
  }
}

/* The index sorts dead letters by the lengths of their ids first. */
static void find_letters(struct search *s) {
  uint8_t head[LETTER_HEAD_BYTES] = {HOLT__BY_ID};
  if (!holt__index_seek(s->queue, holt_buf(head, 1), 1)) return;
  for (size_t len = s->prefix.len; len <= HOLT_JOB_TEXT_MAX; len++) {
    head[1] = (uint8_t)len;
    head[2] = (uint8_t)(len >> 8);
    struct holt_cursor cursor;
    struct holt_buf start = seek(s, &cursor, &s->queue->index, holt_buf(head, sizeof head));
    for (const struct holt_item *item; (item = next(s, &cursor, start)) != NULL;)
      report(s, HOLT_FORM_LETTER, holt_buf(item->bytes + LETTER_HEAD_BYTES, len),
             holt__position_of(item->bytes + item->key_len - NUMBER_BYTES));
  }
}

static void find_results(struct search *s) {
  static const uint8_t BY_ID[] = {HOLT__REF_RESULT, 'i'};
  const struct holt_tree *side = &s->queue->sides[HOLT__MORE];
  struct holt_cursor cursor;
  struct holt_buf start = seek(s, &cursor, side, holt_buf(BY_ID, sizeof BY_ID));
  if (!s->has_found && !next(s, &cursor, start)) return;
  holt__result_seek(&cursor, side);
  struct holt_job_result result;
  while (!s->is_over && holt__result_read(holt_cursor_next(&cursor), 0, &result))
    if (begins_with(result.id, s->prefix)) report(s, HOLT_FORM_RESULT, result.id, result.number);
}

void holt_queue_find_by_prefix(const struct holt_object *queue, struct holt_buf prefix, holt_job_found_cb cb,
                               void *arg) {
  HOLT_ASSERT(prefix.len > 0);
  if (prefix.len > HOLT_JOB_TEXT_MAX) return;
  struct search s = {.queue = queue, .prefix = prefix, .cb = cb, .arg = arg};
  find_jobs(&s);
  find_letters(&s);
  find_results(&s);
}
