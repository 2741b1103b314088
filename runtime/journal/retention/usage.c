/* usage.c - the number and the bytes of the users' entries, for keep.entries and keep.bytes.
 *
 * The count names the range of positions that it covers, and a note saves it with each cut. If the range does
 * not fit the log, as after a failed commit or a repair, the log is counted again. */
#include "journal/retention/retention_impl.h"
#include "journal/storage/storage.h"

#define NOTE "tally" /* The stored key. */
enum { NOTE_FIELDS = 4, SLICE = 8192, SLICE_BYTES = 16 << 20 };

bool holt__is_users(const struct holt_journal *j, struct holt_buf bytes) {
  struct holt_dag_entry entry;
  if (holt_dag_entry_decode(bytes, &j->options.limits, &entry) != 0) return false;
  if (entry.kind != HOLT_DAG_EVENT) return false;
  return entry.name.len != strlen(HOLT__ANNOUNCEMENT) ||
         memcmp(entry.name.data, HOLT__ANNOUNCEMENT, entry.name.len) != 0;
}

void holt__usage_save(struct holt_journal *j) {
  struct holt__usage *t = &j->retention->usage;
  const uint64_t fields[NOTE_FIELDS] = {t->from, t->to, t->entries, t->bytes};
  holt__numbers_save(j, NOTE, fields, NOTE_FIELDS);
  t->saved_to = t->to;
}

void holt__usage_load(struct holt_journal *j, bool is_rebuilt) {
  uint64_t fields[NOTE_FIELDS];
  if (!holt__numbers_load(j, NOTE, fields, NOTE_FIELDS)) return;
  if (is_rebuilt) {
    holt__usage_save(j);
    return;
  }
  j->retention->usage = (struct holt__usage){
      .from = fields[0], .to = fields[1], .entries = fields[2], .bytes = fields[3], .saved_to = fields[1]};
}

bool holt__usage_count(struct holt_journal *j) {
  struct holt__usage *t = &j->retention->usage;
  struct holt_logstore_scan scan;
  struct holt_logstore_entry entry;
  uint64_t first = holt_logstore_first(j->log);
  if (t->from != first || t->to < first || t->to > holt_logstore_next(j->log))
    *t = (struct holt__usage){.from = first, .to = first, .saved_to = first};
  uint64_t end = t->to + SLICE, end_bytes = t->bytes + SLICE_BYTES;
  holt_logstore_scan(&scan, j->log, t->to);
  while (t->to < end && t->bytes < end_bytes) {
    int rc = holt_logstore_scan_next(&scan, &entry);
    if (rc != 0 && rc != HOLT_ECORRUPT) break;
    t->to = entry.arrival + 1;
    if (rc != 0 || !holt__is_users(j, entry.bytes)) continue;
    t->entries++;
    t->bytes += entry.bytes.len;
  }
  holt_logstore_scan_close(&scan);
  if (t->to - t->saved_to >= SLICE) holt__usage_save(j);
  return t->to >= end || t->bytes >= end_bytes;
}
