/* lookup.h - the question for the entries under some keys of one object, and its reply. server/ uses it too.
 *
 * A lookup is MessagePack like each question, since the member's Lua may get it: the name "reads.get", and
 * one bin 32. That holds the kind u8, the name text8, the options and each key.
 * The reply is HOLT_LOOKUP_ANSWERED, and for each key a revision u64 (0: no entry) and a value. Options, keys
 * and values have their length u32 in front. Any other first byte declines: the client then uses the
 * general reads, which also report all errors.
 *
 * The question "reads.see", which a member of 0.9.0 does not know, has a form u8 in front of the kind. The
 * form says what follows HOLT_LOOKUP_ANSWERED. */
#ifndef HOLT_CLIENTS_LOOKUP_H
#define HOLT_CLIENTS_LOOKUP_H

#include "base/buf.h"

#define HOLT_LOOKUP_PREFIX      "\xa9reads.get\xc6"
#define HOLT_LOOKUP_FORM_PREFIX "\xa9reads.see\xc6"

enum {
  HOLT_LOOKUP_PREFIX_BYTES = sizeof HOLT_LOOKUP_PREFIX - 1,
  HOLT_LOOKUP_HEAD_BYTES = HOLT_LOOKUP_PREFIX_BYTES + 4,
  HOLT_LOOKUP_KEYS_MAX = 4096,
  HOLT_LOOKUP_QUESTION_BYTES = 1 << 20,
  HOLT_LOOKUP_REPLY_BYTES = 4 << 20, /* Only the last value of a reply may go beyond this. */
  HOLT_LOOKUP_PAGE_BYTES = 16 << 10, /* The member declines a longer page. */
};
enum { HOLT_LOOKUP_DECLINED, HOLT_LOOKUP_ANSWERED };

/* Revisions and counts are u64. */
enum holt_lookup_form {
  HOLT_LOOKUP_VALUES, /* As for "reads.get". */
  HOLT_LOOKUP_ITEMS,  /* The cluster's revision. For each key: revision, value, is_turn_out u8, expires u8. */
  HOLT_LOOKUP_FIGURES, /* The object's size, its revision, the size of its side trees, its first number. */
  HOLT_LOOKUP_PAGE,    /* The cluster's revision. For each entry of the object: key, value, revision. */
};

struct holt_client;

/* Whether a member serves this client, and knows "reads.see". */
bool holt_client_may_ask_forms(const struct holt_client *client);

static inline bool holt_lookup_has_form(struct holt_buf question) {
  return question.len >= HOLT_LOOKUP_HEAD_BYTES &&
         memcmp(question.data, HOLT_LOOKUP_FORM_PREFIX, HOLT_LOOKUP_PREFIX_BYTES) == 0;
}

static inline bool holt_is_lookup(struct holt_buf question) {
  if (question.len < HOLT_LOOKUP_HEAD_BYTES) return false;
  return memcmp(question.data, HOLT_LOOKUP_PREFIX, HOLT_LOOKUP_PREFIX_BYTES) == 0 ||
         holt_lookup_has_form(question);
}

#endif /* HOLT_CLIENTS_LOOKUP_H */
