/* rights.c - what a certificate allows in one journal. */
#include "journal/core/core.h"

const struct holt_identity *holt__own_identity(const struct holt_journal *j) {
  return j->all->ops->identity == NULL ? NULL : j->all->ops->identity(j->all->arg);
}

bool holt__has_right(const struct holt_journal *j, const struct holt_identity *identity,
                     enum holt_right right) {
  return identity == NULL || holt_rules_allow(identity->rules, right, j->name, strlen(j->name));
}

bool holt__is_limited(const struct holt_journal *j, const struct holt_identity *identity) {
  return !holt__has_right(j, identity, HOLT_MAY_FETCH) || !holt__has_right(j, identity, HOLT_MAY_APPEND);
}

bool holt__is_read_only(const struct holt_journal *j) {
  const struct holt_identity *own = holt__own_identity(j);
  return !holt__has_right(j, own, HOLT_MAY_APPEND) && holt__has_right(j, own, HOLT_MAY_FETCH);
}

const char *holt_journal_denial(const struct holt_journal *j) {
  const struct holt_identity *own = holt__own_identity(j);
  if (holt__has_right(j, own, HOLT_MAY_APPEND) || holt__has_right(j, own, HOLT_MAY_FETCH)) return NULL;
  return "the certificate of this node lacks the permission 'append' for the journal";
}
