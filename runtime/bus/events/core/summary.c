/* summary.c - see summary.h. A message has either the bare ranges of dropped events, or a zero boot and the
 * summaries. Release 0.9.0 sends both, and then the summaries replace the ranges. */
#include "bus/events/core/summary.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "bus/graph/bug.h"

enum { LONG_LIST = 64, LOOK_BACK = 128, ID_BYTES = 4, MARK_BYTES = 8 };
enum { HAS_DROPS = 1, NEW_AUDIENCE = 2, IN_BACKLOG = 128 };

_Static_assert(HOLT_SUMMARY_BYTES <= HOLT_GRAPH_FRAME_MIN, "a link with known interest takes every summary");

/* --- Lists ---------------------------------------------------------------------------------------- */

static uint64_t lost_of(const struct holt_summary *s) {
  if (s->has_drops && s->audience == NULL) return s->range.to - s->range.from + 1;
  uint64_t most = 0;
  for (size_t i = 0; i < holt_summary_wanted_count(s); i++)
    if (s->wanted[i] > most) most = s->wanted[i];
  return most;
}

uint64_t holt_summaries_lost(const struct holt_summaries *list) {
  uint64_t count = 0;
  for (size_t i = 0; i < list->count; i++) count += lost_of(&list->items[i]);
  return count;
}

static void remove_first(struct holt_summaries *list, size_t count) {
  for (size_t i = 0; i < count; i++) {
    /* The analyser does not count references. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
    holt_audience_release(list->items[i].audience);
    free(list->items[i].wanted);
  }
  list->count -= count;
  if (list->count > 0) memmove(list->items, list->items + count, list->count * sizeof *list->items);
}

void holt_summaries_free(struct holt_summaries *list) {
  remove_first(list, list->count);
  free(list->items);
  *list = (struct holt_summaries){0};
}

static bool are_alike(const struct holt_summary *a, const struct holt_summary *b) {
  if (a->has_drops != b->has_drops) return false;
  for (size_t i = 0; i < holt_summary_wanted_count(a); i++) {
    HOLT_ASSERT(a->wanted != NULL);
    HOLT_ASSERT(b->wanted != NULL);
    uint64_t wanted = a->wanted[i] + b->wanted[i];
    if (wanted != 0 && wanted != b->range.to - a->range.from + 1) return false;
  }
  return true;
}

static struct holt_summary *find_before(struct holt_summaries *list, const struct holt_summary *s) {
  for (size_t i = list->count; i-- > 0 && i + LOOK_BACK >= list->count;) {
    struct holt_summary *last = &list->items[i];
    if (last->range.boot != s->range.boot || last->range.to >= s->range.from) continue;
    return last->range.to + 1 == s->range.from && holt_audience_is_equal(last->audience, s->audience) ? last
                                                                                                      : NULL;
  }
  return NULL;
}

void holt_summaries_append(struct holt_summaries *list, const struct holt_summary *s) {
  size_t bytes = holt_summary_wanted_count(s) * sizeof *s->wanted;
  list->items = holt_grow(list->items, list->count, &list->cap, sizeof *list->items);
  list->items[list->count++] =
      (struct holt_summary){.range = s->range,
                            .audience = holt_audience_retain(s->audience),
                            .has_drops = s->has_drops,
                            .wanted = bytes > 0 ? memcpy(holt_alloc(bytes), s->wanted, bytes) : NULL};
}

static void add(struct holt_summaries *list, const struct holt_summary *s, bool joins_any) {
  struct holt_summary *into = find_before(list, s);
  if (into == NULL || !(joins_any || are_alike(into, s))) {
    if (list->count == HOLT_SUMMARIES_MAX) {
      list->evicted += lost_of(&list->items[0]);
      remove_first(list, 1);
    }
    holt_summaries_append(list, s);
    return;
  }
  size_t count = holt_summary_wanted_count(s);
  into->range.to = s->range.to;
  into->has_drops = into->has_drops || s->has_drops;
  if (HOLT_HAS_BUG(HOLT_BUS_BUG_JOIN_WITHOUT_COUNTS) && into->wanted != NULL) return;
  if (count > 0 && into->wanted == NULL) into->wanted = holt_alloc(count * sizeof *into->wanted);
  for (size_t i = 0; i < count; i++) into->wanted[i] += s->wanted[i];
}

void holt_summaries_add(struct holt_summaries *list, const struct holt_summary *summary) {
  add(list, summary, list->count >= LONG_LIST);
}

void holt_summaries_move(struct holt_summaries *to, struct holt_summaries *from) {
  for (size_t i = 0; i < from->count; i++) holt_summaries_add(to, &from->items[i]);
  to->evicted += from->evicted;
  holt_summaries_free(from);
}

void holt_summaries_shrink(struct holt_summaries *list, size_t lossy_max, size_t others_max) {
  struct holt_summaries joined = {0}, kept = {.evicted = list->evicted};
  holt_summaries_sort(list);
  for (size_t i = 0; i < list->count; i++) add(&joined, &list->items[i], true);
  for (size_t i = 0; i < joined.count; i++) {
    uint64_t lost = lost_of(&joined.items[i]);
    size_t *room = lost > 0 ? &lossy_max : &others_max;
    if (*room == 0) {
      kept.evicted += lost;
      continue;
    }
    --*room;
    holt_summaries_append(&kept, &joined.items[i]);
  }
  holt_summaries_free(&joined);
  holt_summaries_free(list);
  *list = kept;
}

static int compare(const void *a, const void *b) {
  const struct holt_summary *left = a, *right = b;
  if (left->range.boot != right->range.boot) return left->range.boot < right->range.boot ? -1 : 1;
  return left->range.from < right->range.from ? -1 : left->range.from > right->range.from;
}

void holt_summaries_sort(struct holt_summaries *list) {
  if (list->count > 1) qsort(list->items, list->count, sizeof *list->items, compare);
}

/* --- Bytes ---------------------------------------------------------------------------------------- */

static bool has_new_audience(const struct holt_summaries *list, size_t i) {
  return !holt_audience_is_equal(list->items[i].audience, i == 0 ? NULL : list->items[i - 1].audience);
}

static size_t size_of(const struct holt_summaries *list, size_t i) {
  const struct holt_summary *s = &list->items[i];
  size_t ids = s->audience != NULL && has_new_audience(list, i) ? s->audience->ids.count : 0;
  return holt_wire_range_size(&s->range) + 3 + ids * ID_BYTES + holt_summary_wanted_count(s) * 8;
}

static void write_summary(struct holt_writer *out, const struct holt_summary *s, bool is_new) {
  holt_wire_range_write(out, &s->range);
  holt_write_u8(out, (s->has_drops ? HAS_DROPS : 0) | (is_new ? NEW_AUDIENCE : 0));
  if (is_new) holt_set_write(out, s->audience != NULL ? &s->audience->ids : &(struct holt_set){0}, ID_BYTES);
  for (size_t i = 0; i < holt_summary_wanted_count(s); i++) holt_write_u64(out, s->wanted[i]);
}

void holt_summaries_write(struct holt_summaries *list, size_t len_max, struct holt_writer *out) {
  size_t count = 0, len = MARK_BYTES;
  bool has_audience = false;
  for (; count < list->count && (len += size_of(list, count)) <= len_max; count++)
    has_audience = has_audience || list->items[count].audience != NULL;
  if (count == 0 && list->count > 0) count = 1; /* its bare range may fit; if not, the missing numbers tell */
  if (has_audience) holt_write_u64(out, 0);
  for (size_t i = 0; i < count; i++) {
    const struct holt_summary *s = &list->items[i];
    if (has_audience)
      write_summary(out, s, has_new_audience(list, i));
    else if (s->has_drops && holt_wire_range_size(&s->range) <= len_max)
      holt_wire_range_write(out, &s->range);
  }
  remove_first(list, count);
  if (list->count == 0 && list->cap > 4) holt_summaries_free(list);
}

/* Move behind the zero boot, if the message has one. */
static bool find_summaries(struct holt_reader *in) {
  struct holt_reader ahead = *in;
  struct holt_wire_range range;
  while (holt_reader_left(&ahead) < MARK_BYTES || holt_get_u64(ahead.at) != 0)
    if (holt_wire_range_read(&ahead, &range, NULL) != 1) return false;
  in->at = ahead.at + MARK_BYTES;
  return true;
}

/* The flag is among those of the first summary, and holds for all. */
void holt_summaries_flag_backlog(uint8_t *body, size_t len) {
  struct holt_reader in = holt_reader(holt_buf(body, len));
  struct holt_wire_range range;
  if (find_summaries(&in) && holt_wire_range_read(&in, &range, NULL) == 1 && holt_reader_left(&in) > 0)
    body[in.at - body] |= IN_BACKLOG;
}

void holt_summaries_read(struct holt_buf body, void (*each)(void *arg, const struct holt_summary *summary),
                         void *arg) {
  struct holt_reader in = holt_reader(body);
  struct holt_summary s = {0};
  uint64_t wanted[HOLT_AUDIENCE_MAX];
  bool has_summaries = find_summaries(&in);
  for (int n = 0; n < HOLT_WIRE_RANGE_MAX && holt_wire_range_read(&in, &s.range, NULL) == 1; n++) {
    uint8_t flags = has_summaries ? holt_read_u8(&in) : HAS_DROPS;
    if (n == 0) s.is_backlog = (flags & IN_BACKLOG) != 0;
    if ((flags & NEW_AUDIENCE) != 0) {
      struct holt_set ids = holt_set_read(&in, ID_BYTES, HOLT_AUDIENCE_MAX);
      holt_audience_release(s.audience);
      s.audience = ids.count == 0 ? NULL : holt_audience_new(ids);
    }
    s.has_drops = (flags & HAS_DROPS) != 0 || s.audience == NULL;
    s.wanted = holt_summary_wanted_count(&s) > 0 ? wanted : NULL;
    for (size_t i = 0; i < holt_summary_wanted_count(&s); i++) wanted[i] = holt_read_u64(&in);
    if (in.failed) break;
    each(arg, &s);
  }
  holt_audience_release(s.audience);
}
