/* lookup.h - the question for the entries under some keys of one object, and its reply. server/ uses it too.
 *
 * A lookup is MessagePack like each question, since the member's Lua may get it: the name "reads.get", and
 * one bin 32. That holds the kind u8, the name text8, the options and each key.
 * The reply is HOLT_LOOKUP_ANSWERED, and for each key a revision u64 (0: no entry) and a value. Options, keys
 * and values have their length u32 in front. Any other first byte declines: the client then uses the
 * general reads, which also report all errors. */
#ifndef HOLT_CLIENTS_LOOKUP_H
#define HOLT_CLIENTS_LOOKUP_H

#include "base/buf.h"

#define HOLT_LOOKUP_PREFIX "\xa9reads.get\xc6"

enum {
  HOLT_LOOKUP_PREFIX_BYTES = sizeof HOLT_LOOKUP_PREFIX - 1,
  HOLT_LOOKUP_HEAD_BYTES = HOLT_LOOKUP_PREFIX_BYTES + 4,
  HOLT_LOOKUP_KEYS_MAX = 4096,
  HOLT_LOOKUP_QUESTION_BYTES = 1 << 20,
  HOLT_LOOKUP_REPLY_BYTES = 4 << 20, /* Only the last value of a reply may go beyond this. */
};
enum { HOLT_LOOKUP_DECLINED, HOLT_LOOKUP_ANSWERED };

static inline bool holt_is_lookup(struct holt_buf question) {
  return question.len >= HOLT_LOOKUP_HEAD_BYTES &&
         memcmp(question.data, HOLT_LOOKUP_PREFIX, HOLT_LOOKUP_PREFIX_BYTES) == 0;
}

#endif /* HOLT_CLIENTS_LOOKUP_H */
