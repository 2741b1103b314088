/* rules.h - what a node may do here, as its certificate says, or a caller of the API, as its token says.
 *
 * A text of rules is a list of lines, or of parts between ';': "allow VERB PATTERN" or "deny VERB PATTERN",
 * with patterns as for events. As soon as there is one "allow", of whichever verb, all that no "allow" covers
 * is denied; a "deny" wins over every "allow". Some rights include others: write includes read and produce,
 * join includes use, and share is fetch and append, in a "deny" too. An "allow" grants what its right
 * includes, and a "deny" denies the rights that include its own. A producer both writes and reads, so denying
 * either denies produce. A member holds all objects, so every "deny read" denies join as well. A rule for the
 * queue of a schedule, holt.schedule.ID, also covers the queue of its dead letters. Pure: no I/O, no clock.
 */
#ifndef HOLT_ACCESS_RULES_H
#define HOLT_ACCESS_RULES_H

#include "base/buf.h"
#include "base/err.h"

#define HOLT_RULES_BYTES_MAX 16384 /* of a certificate */

enum holt_right {
  HOLT_MAY_EMIT,    /* events that come in over its link, its own and those it passes on */
  HOLT_MAY_HEAR,    /* events that are sent to it */
  HOLT_MAY_CALL,    /* requests that come in over its link */
  HOLT_MAY_SERVE,   /* subjects that it offers to answer */
  HOLT_MAY_WRITE,   /* objects of the cluster, by name */
  HOLT_MAY_JOIN,    /* clusters, by name */
  HOLT_MAY_SHARE,   /* journals, by name */
  HOLT_MAY_USE,     /* clusters, by name, as a client */
  HOLT_MAY_READ,    /* objects of the cluster, by name, as a client */
  HOLT_MAY_PRODUCE, /* queues and workflows, by name: add work, and read how it has ended */
  HOLT_MAY_FETCH,   /* journals, by name: get the entries of others */
  HOLT_MAY_APPEND,  /* journals, by name: write entries */
  HOLT_RIGHT_COUNT
};

struct holt_rules;

/* HOLT_EINVAL with a sentence that quotes the faulty rule. `*out` is NULL for a text without any rule, and on
 * failure. */
int holt_rules_read(struct holt_buf text, struct holt_rules **out, struct holt_err *err);
/* The same for a token. Its text has any length, and may have the verb "lock": "write" for the objects
 * lock:NAME whose NAME the pattern covers. */
int holt_rules_read_token(struct holt_buf text, struct holt_rules **out, struct holt_err *err);
void holt_rules_free(struct holt_rules *rules); /* harmless for NULL */
/* Whether rules let their node do that with `name`: any bytes, whose words end at dots. NULL rules allow
 * everything. */
bool holt_rules_allow(const struct holt_rules *rules, enum holt_right right, const char *name, size_t len);
/* Whether they let it do that with every name. */
bool holt_rules_allow_all(const struct holt_rules *rules, enum holt_right right);
/* Whether there may be a name with which they let it do that. */
bool holt_rules_allow_any(const struct holt_rules *rules, enum holt_right right);
/* Whether they let it do that with at least one subject of a pattern. */
bool holt_rules_allow_some(const struct holt_rules *rules, enum holt_right right, struct holt_buf pattern);
/* "emit", "hear", … */
const char *holt_right_word(enum holt_right right);
/* The reverse; HOLT_RIGHT_COUNT: no right has this word. */
enum holt_right holt_right_named(struct holt_buf word);

#endif /* HOLT_ACCESS_RULES_H */
