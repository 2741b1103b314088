/* vouch.c - a member tells a neighbour how far a majority of the voters holds the entries of some authors.
 *
 * - A question names authors, and for each the number that the neighbour waits for. It replaces the one
 *   before.
 * - Once a majority holds all of these, the answer is sent and the question is forgotten.
 * - Until then, each tick sends the numbers so far and the reason for the wait, if they have changed.
 * - Dropped entries count as confirmed, so a member keeps those of a node that asks until a majority has
 *   them. A note names that node's directory, because its name may change with each start. The note is
 *   removed if it holds up retention, and the author has been linked for a minute without asking. */
#include "journal/exchange/exchange_impl.h"
#include "journal/exchange/majority.h"

#define NOTE "asks" /* It exists once any node has asked. Until then retention reads no note from disk. */
enum { NOTE_BYTES = sizeof NOTE "/" + 2 * (size_t)HOLT_DAG_KEY };

static bool has_note(struct holt_journal *j, const char *key) {
  struct holt_writer value = {0};
  int rc = holt_journal_note(j, key, &value);
  holt_writer_free(&value);
  return rc != HOLT_ENOTFOUND;
}

/* The first mark of a question names the directory, or an author whose entries may still be on their way. */
static void remember(struct holt_journal *j, struct holt__exchange *x) {
  const uint8_t *mark = x->question.data;
  char key[NOTE_BYTES] = NOTE "/";
  struct holt_dag_author author;
  uint32_t number;
  if (x->has_asked) return;
  memcpy(author.directory, mark, HOLT_DAG_KEY);
  if (holt_get_u64(mark + HOLT_DAG_KEY) > 0) {
    if (holt_dag_author_find(j->dag, mark, &number) != 0) return;
    holt_dag_author(j->dag, number, &author);
  }
  holt__hex(author.directory, HOLT_DAG_KEY, key + sizeof NOTE);
  if (!has_note(j, NOTE)) holt_journal_set_note(j, NOTE, holt_buf_text("1"));
  if (!has_note(j, key)) holt_journal_set_note(j, key, holt_buf_text("1"));
  x->has_asked = true;
}

bool holt__vouch_has_note(struct holt_journal *j, const uint8_t *directory) {
  char key[NOTE_BYTES] = NOTE "/";
  holt__hex(directory, HOLT_DAG_KEY, key + sizeof NOTE);
  return has_note(j, NOTE) && has_note(j, key);
}

void holt__vouch_remove_note(struct holt_journal *j, const uint8_t *directory) {
  char key[NOTE_BYTES] = NOTE "/";
  holt__hex(directory, HOLT_DAG_KEY, key + sizeof NOTE);
  holt_journal_set_note(j, key, holt_buf(NULL, 0));
}

void holt__vouch_forget(struct holt_journal *j, struct holt__exchange *x) {
  j->exchanges->majority.question_count -= x->question.len > 0;
  holt_writer_free(&x->question);
  holt_writer_free(&x->answer);
}

int holt__vouch_hear(struct holt_journal *j, struct holt__exchange *x, struct holt_buf question) {
  if (question.len == 0 || question.len % MARK_BYTES != 0) return HOLT_EPROTOCOL;
  if (question.len / MARK_BYTES > MARKS_MAX) return HOLT_EPROTOCOL;
  holt__vouch_forget(j, x);
  holt_write_bytes(&x->question, question.data, question.len);
  j->exchanges->majority.question_count++;
  remember(j, x);
  return 0;
}

/* Returns the first mark of the question that is not reached; NULL if all are. */
static const uint8_t *write_marks(struct holt_journal *j, const struct holt__voters *voters,
                                  struct holt__exchange *x, struct holt_writer *out) {
  const uint8_t *open = NULL;
  for (size_t at = 0; at < x->question.len; at += MARK_BYTES) {
    const uint8_t *author = x->question.data + at;
    uint64_t reach = holt__exchange_may_confirm(j, x, author) ? holt__voters_reach(j, voters, author) : 0;
    holt_write_bytes(out, author, HOLT_DAG_KEY);
    holt_write_u64(out, reach);
    if (open == NULL && reach < holt_get_u64(author + HOLT_DAG_KEY)) open = author;
  }
  return open;
}

static bool is_repeated(const struct holt__exchange *x, const struct holt_writer *answer) {
  return x->answer.len == answer->len && memcmp(x->answer.data, answer->data, answer->len) == 0;
}

void holt__vouch_answer(struct holt_journal *j, const struct holt__voters *voters, struct holt__exchange *x,
                        bool is_tick) {
  struct holt_writer answer = {0};
  char why[256] = "";
  remember(j, x);
  holt_write_u8(&answer, MAJORITY_ANSWER);
  holt_write_u16(&answer, (uint16_t)(x->question.len / MARK_BYTES));
  const uint8_t *open = write_marks(j, voters, x, &answer);
  if (open != NULL && is_tick) holt__voters_explain(j, voters, open, holt_get_u64(open + HOLT_DAG_KEY), why);
  holt_write_text8(&answer, why);
  if (open != NULL && (!is_tick || is_repeated(x, &answer))) {
    holt_writer_free(&answer);
    return;
  }
  holt__exchange_begin(j, 0);
  holt_write_bytes(&j->exchanges->out, answer.data, answer.len);
  holt__exchange_post(j, x);
  holt_writer_free(&x->answer);
  x->answer = answer;
  if (open == NULL) holt__vouch_forget(j, x);
}
