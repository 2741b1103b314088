#include "net/access/identity.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

struct holt_identity *holt_identity_new(const char *names, struct holt_rules *rules) {
  const char *end = names;
  while (*end != '\0') end += strlen(end) + 1;
  HOLT_ASSERT(end > names);
  size_t len = (size_t)(end - names) + 1;
  struct holt_identity *identity = holt_alloc(sizeof *identity);
  *identity = (struct holt_identity){.refs = 1, .names = holt_alloc(len), .rules = rules};
  memcpy(identity->names, names, len);
  return identity;
}

struct holt_identity *holt_identity_retain(struct holt_identity *identity) {
  if (identity != NULL) identity->refs++;
  return identity;
}

void holt_identity_release(struct holt_identity *identity) {
  if (identity == NULL || --identity->refs > 0) return;
  holt_rules_free(identity->rules);
  free(identity->names);
  free(identity);
}

/* A certificate for "cron" is also good for its instances, such as "cron#1". */
bool holt_identity_is(const struct holt_identity *identity, const char *name) {
  for (const char *at = identity->names; *at != '\0'; at += strlen(at) + 1) {
    size_t len = strlen(at);
    if (strncmp(at, name, len) == 0 && (name[len] == '\0' || name[len] == '#')) return true;
  }
  return false;
}

void holt_signatory_close(struct holt_signatory *signatory) {
  holt_identity_release(signatory->identity);
  free(signatory->rules);
  *signatory = (struct holt_signatory){0};
}
