/* notify.c - the events of a journal, for its owner. */
#include "journal/core/core.h"

void holt__journal_notify(struct holt_journal *j, struct holt_journal_notice *notice) {
  notice->journal = j;
  if (!holt__journal_has_ended(j) && j->opens > 0 && j->all->ops->on_event)
    j->all->ops->on_event(j->all->arg, notice);
}

void holt__journal_tell(struct holt_journal *j, enum holt_journal_event event, const char *text,
                        uint64_t number, const struct holt_err *err) {
  struct holt_journal_notice notice = {.event = event, .text = text, .number = number};
  if (err != NULL) notice.err = *err;
  holt__journal_notify(j, &notice);
}

void holt__journal_tell_report(struct holt_journal *j) {
  if (j->report.code == 0 || j->opens == 0) return;
  struct holt_err report = j->report;
  j->report.code = 0;
  holt__journal_tell(j, HOLT_JOURNAL_DISK_ERROR, "", 0, &report);
}

void holt__hex(const uint8_t *bytes, size_t len, char *out) {
  static const char digits[] = "0123456789abcdef";
  for (size_t i = 0; i < len; i++) {
    out[2 * i] = digits[bytes[i] >> 4];
    out[2 * i + 1] = digits[bytes[i] & 15];
  }
  out[2 * len] = '\0';
}
