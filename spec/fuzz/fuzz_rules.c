/* The first line is a name, the rest a text of rules: what is accepted answers for every right, and a deny of
 * everything behind it closes every name. */
/* Inputs: 80000 */
#include "base/assert.h"
#include "net/access/rules.h"

static void check_refused(struct holt_buf text) {
  struct holt_rules *rules;
  struct holt_err err = {0};
  if (holt_rules_read(text, &rules, &err) == 0) {
    holt_rules_free(rules);
    return;
  }
  HOLT_ASSERT(rules == NULL && err.code == HOLT_EINVAL && err.message[0] != '\0');
}

static void check_denied(struct holt_buf text, const char *name, size_t len) {
  static const char deny[] = "\ndeny emit >";
  struct holt_rules *rules;
  struct holt_writer w = {0};
  holt_write_bytes(&w, text.data, text.len);
  holt_write_bytes(&w, deny, sizeof deny - 1);
  if (holt_rules_read(holt_buf(w.data, w.len), &rules, NULL) == 0) /* or it is too long */
    HOLT_ASSERT(!holt_rules_allow(rules, HOLT_MAY_EMIT, name, len));
  holt_rules_free(rules);
  holt_writer_free(&w);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
  if (end == NULL) return 0;
  const char *name = (const char *)data;
  size_t len = (size_t)(end - data);
  struct holt_buf text = holt_buf(end + 1, size - len - 1);
  struct holt_rules *rules;
  check_refused(text);
  if (holt_rules_read(text, &rules, NULL) != 0) return 0;
  for (int right = 0; right < HOLT_RIGHT_COUNT; right++) {
    bool is_allowed = holt_rules_allow(rules, right, name, len);
    HOLT_ASSERT(is_allowed || !holt_rules_allow_all(rules, right));
    HOLT_ASSERT(!is_allowed || holt_rules_allow_any(rules, right));
  }
  holt_rules_free(rules);
  check_denied(text, name, len);
  return 0;
}
