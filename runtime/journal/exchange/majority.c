/* majority.c - waiting for a majority of the voters.
 *
 * - Retention and emits name the entries that they wait for. A node that is no member sends these as one
 *   question to each neighbour that knows the message, and again when the exchange begins anew.
 * - If all its entries wait, it begins each exchange with a question for the number 0 of its directory. That
 *   precedes the entries, so a member knows in time that it must keep them.
 * - An answer counts for a short time, and only on its connection: the voters may change. An entry is
 *   confirmed if the answer covers its number, and that neighbour holds this very entry.
 * - A replica without a data directory says so in an answer without marks, which 0.9.0 takes for the reason
 *   of a wait. A missing ON_DISK does not tell that, since a member sends none to its clients.
 * - A wait that lasts is logged once, with its reason. */
#include "journal/exchange/majority.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "journal/exchange/exchange_impl.h"

enum { TICK_MS = 1000, VALID_MS = 10000, WARN_MS = 60000 };

#define EACH_EXCHANGE(j, x)                                                                                  \
  for (struct holt__exchange *x = after(j, &(j)->exchanges->list); x != NULL; x = after(j, &x->node))

static struct holt__exchange *after(const struct holt_journal *j, const struct holt_list *node) {
  if (node->next == &j->exchanges->list) return NULL;
  return HOLT_CONTAINER(node->next, struct holt__exchange, node);
}

static uint64_t now_ms(const struct holt_journal *j) {
  return holt_env_now_ms(j->all->env);
}

static void key_of(const struct holt_journal *j, uint32_t chain_number, uint8_t key[HOLT_DAG_KEY]) {
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  holt_dag_chain(j->dag, chain_number, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  memcpy(key, author.key, HOLT_DAG_KEY);
}

/* --- Marks ---------------------------------------------------------------------------------------------- */

static struct holt__mark *find(const struct holt__marks *marks, const uint8_t *author) {
  for (size_t i = 0; i < marks->count; i++)
    if (memcmp(marks->list[i].author, author, HOLT_DAG_KEY) == 0) return &marks->list[i];
  return NULL;
}

static struct holt__mark *add(struct holt__marks *marks, const uint8_t *author) {
  marks->list = holt_realloc(marks->list, (marks->count + 1) * sizeof *marks->list);
  struct holt__mark *mark = &marks->list[marks->count++];
  *mark = (struct holt__mark){0};
  memcpy(mark->author, author, HOLT_DAG_KEY);
  return mark;
}

static void remove_at(struct holt__marks *marks, size_t i) {
  marks->count--;
  memmove(&marks->list[i], &marks->list[i + 1], (marks->count - i) * sizeof *marks->list);
}

/* --- What neighbours vouch for -------------------------------------------------------------------------- */

static bool vouches(const struct holt_journal *j, const struct holt__exchange *x, const uint8_t *author,
                    uint64_t number) {
  const struct holt__mark *mark = find(&x->vouched, author);
  return mark != NULL && number <= mark->number && now_ms(j) - mark->since_ms < VALID_MS;
}

static bool is_vouched(const struct holt_journal *j, const uint8_t *author, uint64_t number) {
  EACH_EXCHANGE(j, x) {
    if (vouches(j, x, author, number)) return true;
  }
  return false;
}

bool holt__majority_holds(const struct holt_journal *j, const struct holt__voters *voters, uint32_t chain,
                          uint64_t number) {
  uint8_t author[HOLT_DAG_KEY];
  if (voters->cluster.is_member) return holt__voters_hold(j, voters, chain, number);
  key_of(j, chain, author);
  EACH_EXCHANGE(j, x) {
    if (vouches(j, x, author, number) && holt__replica_confirms(j, x->replica, chain, number)) return true;
  }
  return false;
}

static void forget_expired(const struct holt_journal *j, struct holt__marks *marks) {
  for (size_t i = marks->count; i-- > 0;)
    if (now_ms(j) - marks->list[i].since_ms >= VALID_MS) remove_at(marks, i);
}

static void take_reason(struct holt__exchange *x, char *why) {
  for (char *at = why; *at != '\0'; at++)
    if ((unsigned char)*at < ' ') *at = ' ';
  free(x->reason);
  x->reason = why[0] == '\0' ? NULL : holt_strdup(why);
}

static int hear_answer(struct holt_journal *j, struct holt__exchange *x, struct holt_reader *in) {
  char why[256];
  struct holt_buf marks = holt_read_bytes(in, (size_t)holt_read_u16(in) * MARK_BYTES);
  holt_read_text8(in, why);
  if (in->failed || holt_reader_left(in) > 0) return HOLT_EPROTOCOL;
  if (marks.len == 0 && strcmp(why, IN_MEMORY) == 0) {
    x->peer->is_in_memory = true;
    return 0;
  }
  forget_expired(j, &x->vouched);
  for (size_t at = 0; at < marks.len; at += MARK_BYTES) {
    const uint8_t *author = marks.data + at;
    if (find(&j->exchanges->majority.awaited, author) == NULL) continue;
    struct holt__mark *mark = find(&x->vouched, author);
    if (mark == NULL) mark = add(&x->vouched, author);
    mark->number = holt_get_u64(author + HOLT_DAG_KEY);
    mark->since_ms = now_ms(j);
  }
  take_reason(x, why);
  j->exchanges->majority.has_news = true;
  return 0;
}

int holt__majority_receive(struct holt_journal *j, struct holt__exchange *x, struct holt_buf body) {
  struct holt_reader in = holt_reader(body);
  uint8_t type = holt_read_u8(&in);
  if (type == MAJORITY_QUESTION) return holt__vouch_hear(j, x, holt_read_bytes(&in, holt_reader_left(&in)));
  if (type == MAJORITY_ANSWER) return hear_answer(j, x, &in);
  x->is_on_disk = true;
  return holt_reader_left(&in) == 0 ? 0 : HOLT_EPROTOCOL;
}

static bool is_up(const struct holt__exchange *x) {
  return x->peer->link != NULL && holt_dag_link_is_ready(link_of(x));
}

static void announce_need(struct holt_journal *j, struct holt__exchange *x) {
  x->owes_question = true;
  if (!j->exchanges->majority.is_required || holt_link_is_client(x->peer->link)) return;
  holt__exchange_begin(j, 0);
  holt_write_u8(&j->exchanges->out, MAJORITY_QUESTION);
  holt_write_bytes(&j->exchanges->out, holt_signer_public(j->all->directory_key), HOLT_DAG_KEY);
  holt_write_u64(&j->exchanges->out, 0);
  holt__exchange_post(j, x);
}

void holt__majority_require(struct holt_journal *j, bool is_required) {
  j->exchanges->majority.is_required = is_required;
  EACH_EXCHANGE(j, x) {
    if (is_up(x)) announce_need(j, x);
  }
}

void holt__majority_begin(struct holt_journal *j, struct holt__exchange *x) {
  x->begun_ms = now_ms(j);
  /* Entries may be sent before the tips, and the neighbour infers from them too that we hold a copy. */
  holt__exchange_tell_if_in_memory(j, x);
  announce_need(j, x);
  if (j->all->directory == NULL) return;
  if (j->options.is_one_way || holt_link_is_client(x->peer->link)) return;
  holt__exchange_begin(j, 0);
  holt_write_u8(&j->exchanges->out, ON_DISK);
  holt__exchange_post(j, x);
}

void holt__majority_end(struct holt_journal *j, struct holt__exchange *x) {
  holt__vouch_forget(j, x);
  free(x->vouched.list);
  free(x->reason);
}

/* --- Waiting -------------------------------------------------------------------------------------------- */

/* The number of an author is not raised: under a stream of emits its answer would never come. */
void holt__majority_await(struct holt_journal *j, uint32_t chain, uint64_t number) {
  struct holt__marks *awaited = &j->exchanges->majority.awaited;
  uint8_t author[HOLT_DAG_KEY];
  key_of(j, chain, author);
  if (is_vouched(j, author, number)) return; /* Only the neighbour's own HAVE is missing. */
  struct holt__mark *mark = find(awaited, author);
  if (mark != NULL && mark->number <= number) return;
  if (mark == NULL) {
    bool is_own = memcmp(author, holt_signer_public(j->chain), HOLT_DAG_KEY) == 0;
    if (awaited->count >= MARKS_MAX - 1 && !is_own) return; /* The last place is for emits. */
    mark = add(awaited, author);
    mark->since_ms = now_ms(j);
  }
  mark->number = number;
  EACH_EXCHANGE(j, x) x->owes_question = true;
  holt__journal_stir(j);
}

void holt__majority_reset(struct holt_journal *j) {
  struct holt__majority *m = &j->exchanges->majority;
  if (m->awaited.count == 0) return;
  m->awaited.count = 0;
  m->has_news = true;
  holt__journal_stir(j);
}

static bool is_reached(const struct holt_journal *j, const struct holt__voters *voters,
                       const struct holt__mark *mark) {
  if (voters->cluster.is_member) return holt__voters_reach(j, voters, mark->author) >= mark->number;
  return is_vouched(j, mark->author, mark->number);
}

static void forget_reached(struct holt_journal *j, const struct holt__voters *voters) {
  struct holt__majority *m = &j->exchanges->majority;
  for (size_t i = m->awaited.count; i-- > 0;) {
    if (!is_reached(j, voters, &m->awaited.list[i])) continue;
    remove_at(&m->awaited, i);
    m->has_news = true;
    m->has_warned = false;
  }
}

static void ask(struct holt_journal *j, struct holt__exchange *x) {
  const struct holt__marks *awaited = &j->exchanges->majority.awaited;
  if (!x->owes_question || !is_up(x)) return;
  x->owes_question = false;
  holt__exchange_begin(j, 0);
  holt_write_u8(&j->exchanges->out, MAJORITY_QUESTION);
  for (size_t i = 0; i < awaited->count; i++) {
    holt_write_bytes(&j->exchanges->out, awaited->list[i].author, HOLT_DAG_KEY);
    holt_write_u64(&j->exchanges->out, awaited->list[i].number);
  }
  holt__exchange_post(j, x);
}

/* What keeps the neighbours from vouching; "" if one of them may. */
static void explain_neighbours(const struct holt_journal *j, bool is_waiting, char out[256]) {
  snprintf(out, 256, "no member that has opened the journal is linked");
  EACH_EXCHANGE(j, x) {
    if (!is_up(x)) continue;
    if (!is_waiting || x->reason == NULL) {
      out[0] = '\0';
      return;
    }
    snprintf(out, 256, "%s", x->reason);
  }
}

void holt__majority_problem(const struct holt_journal *j, bool is_needed, char out[256]) {
  const struct holt__marks *awaited = &j->exchanges->majority.awaited;
  struct holt__voters voters;
  out[0] = '\0';
  if (awaited->count == 0 && !is_needed) return;
  holt__voters_look(j, &voters);
  if (!voters.cluster.is_member)
    explain_neighbours(j, awaited->count > 0, out);
  else if (awaited->count > 0)
    holt__voters_explain(j, &voters, awaited->list[0].author, awaited->list[0].number, out);
  const char *denial = holt_journal_denial(j);
  if (out[0] != '\0' && denial != NULL) snprintf(out, 256, "%s", denial);
}

/* Without a neighbour the wait is no surprise. */
static void warn_if_long(struct holt_journal *j) {
  struct holt__majority *m = &j->exchanges->majority;
  char why[256];
  if (m->has_warned || holt_list_is_empty(&j->exchanges->list)) return;
  if (now_ms(j) - m->awaited.list[0].since_ms < WARN_MS) return;
  holt__majority_problem(j, true, why);
  m->has_warned = why[0] != '\0';
  if (m->has_warned)
    holt_log(HOLT_LOG_WARN,
             "%s: journal '%s' waits for a majority of the voters to confirm entries "
             "(only entries that need confirmation wait): %s",
             j->all->node_name, j->name, why);
}

/* Nothing tells a journal that the voters or the quorum have changed, so a member looks while anyone waits.
 */
static void plan_tick(struct holt_journal *j, bool is_member) {
  struct holt__majority *m = &j->exchanges->majority;
  bool may_warn = !m->has_warned && !holt_list_is_empty(&j->exchanges->list);
  bool looks_for_itself = m->awaited.count > 0 && (is_member || may_warn);
  if (holt_timer_is_active(&m->timer)) return;
  if (m->question_count > 0 || looks_for_itself) holt_timer_start(&m->timer, TICK_MS);
}

bool holt__majority_turn(struct holt_journal *j) {
  struct holt__majority *m = &j->exchanges->majority;
  struct holt__voters voters;
  if (m->awaited.count > 0 || m->question_count > 0) {
    holt__voters_look(j, &voters);
    forget_reached(j, &voters);
    EACH_EXCHANGE(j, x) {
      if (x->question.len > 0 && x->peer->link != NULL) holt__vouch_answer(j, &voters, x, m->is_tick);
      if (m->awaited.count > 0 && !voters.cluster.is_member) ask(j, x);
    }
    if (m->awaited.count > 0) warn_if_long(j);
    plan_tick(j, voters.cluster.is_member);
  }
  bool has_news = m->has_news;
  m->has_news = m->is_tick = false;
  return has_news;
}

static void on_tick(void *arg) {
  struct holt_journal *j = arg;
  j->exchanges->majority.is_tick = true;
  holt__journal_stir(j);
}

void holt__majority_init(struct holt_journal *j) {
  struct holt_timer *timer = &j->exchanges->majority.timer;
  holt_timer_init(timer, j->all->env, on_tick, j);
  timer->name = "the wait of a journal for a majority";
}
