/* admission.c - whose entries a holder takes, and to whom it shows them.
 *
 * - An author whose proof shows a certificate without the right to append is refused, whoever sends it.
 * - A neighbour that lacks one of the two rights passes on proven entries only. With the right to append it
 *   also sends unproven ones under its own name.
 * - Names in the option `authors` match proven entries only.
 * - Entries that arrive after their certificate was revoked are unproven. Stored ones stay as they are.
 *
 * Refused entries are not confirmed, so their sender keeps them and offers them on each new connection. */
#include "base/log.h"
#include "journal/authors/authors.h"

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

bool holt__may_see(struct holt_journal *j, const struct holt__exchange *x, const uint8_t *key) {
  uint32_t number;
  if (x->may_fetch) return true;
  if (holt_dag_author_find(j->dag, key, &number) != 0) return false;
  return holt_identity_is(x->station->identity, holt__author(j, number)->node);
}

/* --- The option `authors` ------------------------------------------------------------------------- */

static bool is_folder_listed(const struct holt_journal *j, const struct holt__author *author) {
  for (size_t i = 0; i < j->author_count; i++)
    if (memcmp(j->authors + i * HOLT_DAG_KEY, author->directory, HOLT_DAG_KEY) == 0) return true;
  return false;
}

static bool is_name_listed(const struct holt_journal *j, const struct holt__author *author) {
  return holt_identity_is(j->author_names, author->node);
}

static bool is_excluded(void *arg, uint32_t number) {
  struct holt_journal *j = arg;
  if (j->author_names == NULL) return false;
  const struct holt__author *author = holt__author(j, number);
  return !is_name_listed(j, author) && !is_folder_listed(j, author);
}

/* --- Runs ----------------------------------------------------------------------------------------- */

/* NULL: the link has ended. It had both rights then, because the runs of other links end with them. */
static const struct holt__station *sender_of(const struct holt_journal *j, uint64_t source) {
  HOLT_LIST_EACH(&j->exchanges, at, next) {
    const struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (x->station->source == source) return x->station;
  }
  return NULL;
}

static bool is_sent_by_author(const struct holt__author *author, const struct holt_identity *sender) {
  return sender != NULL && holt_identity_is(sender, author->node);
}

/* Why the author's entries are not taken from this sender, or NULL. */
static const char *objection(struct holt_journal *j, struct holt__author *author,
                             const struct holt_identity *sender) {
  struct holt__judgment judgment = holt__author_judge(j, author);
  bool is_direct = is_sent_by_author(author, sender);
  bool is_sender_denied = is_direct && !holt__has_right(j, sender, HOLT_MAY_APPEND);
  if (judgment.is_denied || is_sender_denied) return "its certificate lacks the right 'append'";
  if (is_folder_listed(j, author)) return NULL;
  if (j->author_names != NULL && !is_name_listed(j, author)) return "the option 'authors' does not list it";
  if (judgment.verdict == HOLT__PROVEN) return NULL;
  bool is_sender_trusted = is_direct || !holt__is_limited(j, sender);
  if (is_sender_trusted && j->author_names == NULL) return NULL;
  if (judgment.verdict == HOLT__REVOKED)
    return "its certificate was revoked; run that node with new keys and the same data folder";
  if (j->author_names != NULL)
    return "no certificate proves that name; to take them, list its log.id in 'authors'";
  return "no certificate proves that name, and the sender lacks the right 'share'";
}

static void report(struct holt_journal *j, struct holt__author *author, const char *sender, const char *why) {
  struct holt_err err;
  if (author->was_refused) return;
  author->was_refused = true;
  j->counts.refused++;
  holt_err_set(&err, HOLT_EDENIED, "journal '%s': entries of '%s' that %s sent were refused: %s", j->name,
               author->node, sender, why);
  holt__journal_tell(j, HOLT_JOURNAL_REFUSED, sender, 0, &err);
}

/* Whether the name is proven for other folders only. */
static bool is_name_taken(struct holt_journal *j, const struct holt__author *author) {
  bool is_taken = author->is_disputed_elsewhere || strcmp(author->node, j->all->node_name) == 0;
  if (holt__author_is_own(j, author)) return false;
  for (uint32_t number = 0; number < holt_dag_author_count(j->dag); number++) {
    const struct holt__author *other = holt__author(j, number);
    if (other->proven_to == 0 || strcmp(other->node, author->node) != 0) continue;
    if (memcmp(other->directory, author->directory, HOLT_DAG_KEY) == 0) return false;
    is_taken = true;
  }
  return is_taken;
}

static void compare_name(struct holt_journal *j, struct holt__author *author,
                         const struct holt_identity *sender) {
  if (author->was_compared || author->is_disputed) return;
  author->was_compared = true;
  bool is_vouched_for = is_sent_by_author(author, sender) && !author->is_disputed_elsewhere;
  if (is_vouched_for || !is_name_taken(j, author)) return;
  author->is_disputed = true;
  holt__author_save(j, author);
  holt_log(HOLT_LOG_WARN,
           "journal '%s': entries without a proof claim the name '%s', which belongs to another data folder; "
           "readers see '%s'",
           j->name, author->node, holt__author_name(author));
}

static void warn_of_revoked(struct holt_journal *j, struct holt__author *author) {
  if (author->was_warned_of) return;
  author->was_warned_of = true;
  holt_log(HOLT_LOG_WARN,
           "journal '%s': entries of '%s' are stored as unproven: their certificate was revoked", j->name,
           author->node);
}

/* Note what is known of the entries from `first` on. */
static void conclude(struct holt_journal *j, struct holt__author *author, uint64_t first,
                     const struct holt_identity *sender) {
  enum holt__verdict verdict = holt__author_judge(j, author).verdict;
  uint64_t before = author->proven_to;
  if (verdict == HOLT__PROVEN) {
    author->proven_to = UINT64_MAX;
    author->is_disputed = false;
  } else if (author->proven_to >= first) {
    author->proven_to = first - 1;
  }
  if (author->proven_to != before) holt__author_save(j, author);
  if (verdict == HOLT__REVOKED) warn_of_revoked(j, author);
  if (verdict == HOLT__UNPROVEN && holt__own_identity(j) != NULL) compare_name(j, author, sender);
}

static bool takes(void *arg, uint32_t number, const struct holt_dag_run *run, uint64_t source) {
  struct holt_journal *j = arg;
  struct holt__author *author = holt__author(j, number);
  const struct holt__station *sender = sender_of(j, source);
  if (run->first == 2) holt__author_offer_entry(j, author, holt_dag_run_entry(run, 0));
  const char *why = objection(j, author, sender != NULL ? sender->identity : NULL);
  if (why != NULL) report(j, author, sender != NULL ? sender->name : "a neighbour", why);
  return why == NULL;
}

static void on_admitted(void *arg, const struct holt_dag_admitted *admitted) {
  struct holt_journal *j = arg;
  if (admitted->first > 1) {
    const struct holt__station *sender = sender_of(j, admitted->source);
    conclude(j, holt__author(j, admitted->author), admitted->first, sender != NULL ? sender->identity : NULL);
    return;
  }
  struct holt_dag_author author;
  holt_dag_author(j->dag, admitted->author, &author);
  /* A second opening of the same key does not rename its author. */
  if (admitted->chain == author.chain) holt__author_opened(j, admitted->author, admitted->run->certificate);
}

const struct holt_dag_gate holt__admission = {
    .takes = takes, .is_excluded = is_excluded, .on_admitted = on_admitted};
