/* marks.c - see marks.h. */
#include "consensus/cluster/core/marks.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rand.h"

void holt__marks_free(struct holt__marks *marks) {
  free(marks->list);
  *marks = (struct holt__marks){0};
}

uint64_t holt__marks_present(const struct holt__marks *marks) {
  if (marks->count == 0) return 0;
  const struct holt__mark *newest = &marks->list[marks->count - 1];
  return newest->last == UINT64_MAX ? newest->mark : 0;
}

void holt__marks_add(struct holt__marks *marks, uint64_t mark) {
  if (mark == 0 || holt__marks_present(marks) != 0) return;
  if (marks->count == HOLT__MARKS_MAX)
    memmove(marks->list, marks->list + 1, --marks->count * sizeof *marks->list);
  else
    marks->list = holt_realloc(marks->list, (marks->count + 1) * sizeof *marks->list);
  marks->list[marks->count++] = (struct holt__mark){.mark = mark, .last = UINT64_MAX};
}

void holt__marks_end_term(struct holt__marks *marks, uint64_t last) {
  if (holt__marks_present(marks) != 0) marks->list[marks->count - 1].last = last;
}

enum holt_history holt__marks_judge(const struct holt__marks *marks, uint64_t mark, uint64_t index) {
  for (uint32_t i = marks->count; i-- > 0;) {
    if (marks->list[i].mark != mark) continue;
    return index <= marks->list[i].last ? HOLT_HISTORY_SAME : HOLT_HISTORY_OTHER;
  }
  bool may_be_dropped = marks->count == HOLT__MARKS_MAX && index <= marks->list[0].last;
  return may_be_dropped ? HOLT_HISTORY_UNKNOWN : HOLT_HISTORY_OTHER;
}

uint64_t holt__marks_hash(const struct holt__marks *marks) {
  uint64_t hash = 0;
  for (uint32_t i = 0; i < marks->count; i++)
    hash += holt_hash_u64(marks->list[i].mark ^ marks->list[i].last);
  return hash;
}

void holt__marks_encode(const struct holt__marks *marks, struct holt_writer *out) {
  holt_write_u32(out, marks->count);
  for (uint32_t i = 0; i < marks->count; i++) {
    holt_write_u64(out, marks->list[i].mark);
    holt_write_u64(out, marks->list[i].last);
  }
}

int holt__marks_decode(struct holt__marks *marks, struct holt_reader *in) {
  uint32_t count = holt_read_u32(in);
  if (count == 0 || count > HOLT__MARKS_MAX) return HOLT_EPROTOCOL;
  marks->list = holt_alloc(count * sizeof *marks->list);
  for (; marks->count < count; marks->count++) {
    marks->list[marks->count].mark = holt_read_u64(in);
    marks->list[marks->count].last = holt_read_u64(in);
  }
  return in->failed ? HOLT_EPROTOCOL : 0;
}
