/* writing.c - the stages of writing, taken together. */
#include "journal/storage/storage.h"
#include "journal/writing/writing_impl.h"

void holt__writing_init(struct holt_journal *j) {
  holt__emit_queue_init(j);
  holt__sealing_init(j);
  holt__checking_init(j);
  holt__commit_init(j);
}

void holt__writing_free(struct holt_journal *j) {
  holt__commit_free(j);
  holt__checking_free(j);
  holt__sealing_free(j);
  holt__emit_queue_free(j);
}

bool holt__writing_is_busy(const struct holt_journal *j) {
  return holt__sealing_is_busy(j) || holt__checking_is_busy(j) || holt__commit_is_busy(j);
}

bool holt__writing_is_idle(const struct holt_journal *j) {
  if (holt__writing_is_busy(j)) return false;
  if (j->state != HOLT__WRITABLE) return true;
  return !holt__emit_queue_are_pending(j) && !holt__chunks_are_queued(j) && !holt__writeback_is_wanted(j);
}
