/* admission.c - whose entries a holder takes, and to whom it shows them.
 *
 * - An author whose proof shows a certificate without the right to append is refused from every sender.
 * - A neighbour that lacks one of the two rights passes on proven entries only. With the right to append it
 *   also sends unproven ones under its own name.
 * - Names in the option `authors` match proven entries only.
 * - Entries that arrive after their certificate was revoked are unproven. Stored ones stay as they are.
 *
 * Refused entries are not confirmed, so their sender keeps them and offers them on each new connection. */
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "journal/authors/authors_impl.h"
#include "journal/peers/replicas.h"

/* --- The option `authors` ------------------------------------------------------------------------------- */

static bool is_folder_listed(const struct holt_journal *j, const struct holt__author *author) {
  for (size_t i = 0; i < j->authors->folder_count; i++)
    if (memcmp(j->authors->folders + i * HOLT_DAG_KEY, author->directory, HOLT_DAG_KEY) == 0) return true;
  return false;
}

static bool is_name_listed(const struct holt_journal *j, const struct holt__author *author) {
  return holt_identity_is(j->authors->names, author->node);
}

static bool is_excluded(void *arg, uint32_t number) {
  struct holt_journal *j = arg;
  if (j->authors->names == NULL) return false;
  const struct holt__author *author = holt__author(j, number);
  return !is_name_listed(j, author) && !is_folder_listed(j, author);
}

/* --- Runs ----------------------------------------------------------------------------------------------- */

/* A run has no sender once its link has ended. The sender had both rights then, because the runs of other
 * links end with them. */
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
  if (j->authors->names != NULL && !is_name_listed(j, author)) return "the option 'authors' does not list it";
  if (judgment.verdict == HOLT__PROVEN) return NULL;
  bool is_sender_trusted = is_direct || !holt__is_limited(j, sender);
  if (is_sender_trusted && j->authors->names == NULL) return NULL;
  if (judgment.verdict == HOLT__REVOKED)
    return "its certificate was revoked; run that node with new keys and the same data folder";
  if (j->authors->names != NULL)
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
           "journal '%s': unauthenticated entries claim the node name '%s', which belongs to another data "
           "directory; readers see '%s'",
           j->name, author->node, holt__author_name(author));
}

static void warn_of_revoked(struct holt_journal *j, struct holt__author *author) {
  if (author->was_warned_of) return;
  author->was_warned_of = true;
  holt_log(HOLT_LOG_WARN,
           "journal '%s': entries of '%s' are stored as unproven, because their certificate was revoked; "
           "readers and groups still get them",
           j->name, author->node);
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
  const struct holt__journal_peer *sender = holt__replicas_peer(j, source);
  if (run->first == 2) holt__author_offer_entry(j, author, holt_dag_run_entry(run, 0));
  const char *why = objection(j, author, sender != NULL ? sender->identity : NULL);
  if (why != NULL) report(j, author, sender != NULL ? sender->name : "a neighbour", why);
  return why == NULL;
}

static void on_admitted(void *arg, const struct holt_dag_admitted *admitted) {
  struct holt_journal *j = arg;
  if (admitted->first > 1) {
    const struct holt__journal_peer *sender = holt__replicas_peer(j, admitted->source);
    conclude(j, holt__author(j, admitted->author), admitted->first, sender != NULL ? sender->identity : NULL);
    return;
  }
  struct holt_dag_author author;
  holt_dag_author(j->dag, admitted->author, &author);
  /* A second opening of the same key does not rename its author. */
  if (admitted->chain == author.chain) holt__author_opened(j, admitted->author, admitted->run->certificate);
}

static const struct holt_dag_gate GATE = {
    .takes = takes, .is_excluded = is_excluded, .on_admitted = on_admitted};

/* --- Settings ------------------------------------------------------------------------------------------- */

static void take_authors(struct holt_journal *j, const struct holt_journal_config *config) {
  holt_identity_release(j->authors->names);
  free(j->authors->folders);
  j->authors->names = NULL;
  j->authors->folders = NULL;
  j->options.authors = NULL;
  j->authors->folder_count = j->options.author_count = 0;
  j->options.is_one_way = config->is_one_way;
  if (config->author_names != NULL && !config->is_one_way)
    j->authors->names = holt_identity_new(config->author_names, NULL);
  bool has_list = config->author_count > 0 || j->authors->names != NULL;
  if (!has_list && !config->is_one_way) return;
  /* A copy, since the index is made anew now and then; this node's own entries always count. */
  size_t count = config->is_one_way ? 0 : config->author_count, bytes = count * sizeof *config->authors;
  j->authors->folders = holt_alloc(bytes + HOLT_DAG_KEY);
  if (count > 0) memcpy(j->authors->folders, config->authors, bytes);
  memcpy(j->authors->folders + bytes, holt_signer_public(j->all->directory_key), HOLT_DAG_KEY);
  j->authors->folder_count = count + 1;
  if (j->authors->names != NULL) return; /* The gate decides then: the index knows folders only. */
  j->options.authors = (const uint8_t(*)[HOLT_DAG_KEY])j->authors->folders;
  j->options.author_count = count + 1;
}

void holt__authors_init(struct holt_journal *j, const struct holt_journal_config *config) {
  j->authors = holt_alloc(sizeof *j->authors);
  j->options.gate = &GATE;
  take_authors(j, config);
}

bool holt__authors_configure(struct holt_journal *j, const struct holt_journal_config *config) {
  bool was_selective = j->authors->folder_count > 0;
  take_authors(j, config);
  if (!was_selective && j->authors->folder_count == 0) return false;
  holt_dag_set_authors(j->dag, &j->options);
  holt__authors_report_again(j);
  return true;
}

void holt__authors_free(struct holt_journal *j) {
  holt__authors_forget(j);
  holt_identity_release(j->authors->names);
  free(j->authors->folders);
  free(j->authors);
}
