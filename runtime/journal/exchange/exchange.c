/* exchange.c - the life of an exchange: its beginning and end, what it hears, and its turn. */
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "journal/authors/authors.h"
#include "journal/exchange/exchange_impl.h"
#include "journal/exchange/majority.h"
#include "journal/storage/pages.h"

void holt__exchanges_init(struct holt_journal *j) {
  j->exchanges = holt_alloc(sizeof *j->exchanges);
  holt_list_init(&j->exchanges->list);
  holt__majority_init(j);
  holt__deferral_init(j);
}

void holt__exchanges_stop(struct holt_journal *j) {
  holt_timer_stop(&j->exchanges->majority.timer);
  holt_timer_stop(&j->exchanges->deferral_timer);
  HOLT_LIST_EACH(&j->exchanges->list, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    holt__exchange_drop_page(x);
    holt__exchange_end_proof_pass(x);
  }
}

void holt__exchanges_free(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->exchanges->list, at, next)
    holt__exchange_close(j, HOLT_CONTAINER(at, struct holt__exchange, node));
  holt_writer_free(&j->exchanges->out);
  free(j->exchanges->majority.awaited.list);
  free(j->exchanges);
}

/* --- Neighbours ----------------------------------------------------------------------------------------- */

struct holt__exchange *holt__exchange_first(const struct holt_journal *j) {
  if (holt_list_is_empty(&j->exchanges->list)) return NULL;
  return HOLT_CONTAINER(j->exchanges->list.next, struct holt__exchange, node);
}

struct holt__exchange *holt__exchange_of(const struct holt_journal *j,
                                         const struct holt__journal_peer *peer) {
  HOLT_LIST_EACH(&j->exchanges->list, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (x->peer == peer) return x;
  }
  return NULL;
}

struct holt__replica *holt__exchange_replica(const struct holt__exchange *x) {
  return x->replica;
}

bool holt__exchange_is_allowed(const struct holt_journal *j, struct holt__journal_peer *peer) {
  holt__journal_peer_refresh(peer);
  return holt__has_right(j, peer->identity, HOLT_MAY_FETCH) ||
         holt__has_right(j, peer->identity, HOLT_MAY_APPEND);
}

void holt__exchange_open(struct holt_journal *j, struct holt__journal_peer *peer, bool asks) {
  if (!holt__exchange_is_allowed(j, peer)) return;
  struct holt__exchange *x = holt__exchange_of(j, peer);
  if (x == NULL) {
    x = holt_alloc(sizeof *x);
    x->peer = peer;
    x->replica = holt__replica_new(j, peer);
    x->range_chain = HOLT_DAG_NO_CHAIN;
    x->owes_greeting = true;
    x->active_ms = holt_env_now_ms(j->all->env);
    x->may_fetch = holt__has_right(j, peer->identity, HOLT_MAY_FETCH);
    if (!x->may_fetch) x->interest = HOLT_DAG_NAMED;
    holt_dag_link_set_interest(link_of(x), x->interest);
    holt_list_push(&j->exchanges->list, &x->node);
  }
  /* The neighbour may have spoken before we listened, and does not answer a further greeting. */
  if (asks && holt__replica_heard(x->replica) == HOLT__HEARD_NOTHING)
    holt__replica_move(x->replica, HOLT__HEARD_GREETING);
  holt__replica_owe(x->replica, asks ? HOLT__OWE_HAVE | HOLT__OWE_QUESTION : HOLT__OWE_HAVE);
  holt__journal_stir(j);
}

void holt__exchange_close(struct holt_journal *j, struct holt__exchange *x) {
  /* Copies of these runs from others were dropped as duplicates, so the exchanges begin anew. */
  if (holt__is_limited(j, x->peer->identity) && holt_dag_pen_drop(j->dag, x->peer->source)) {
    holt__replicas_restart(j);
    holt__journal_stir(j);
  }
  holt__exchange_drop_page(x);
  holt__exchange_end_proof_pass(x);
  holt_writer_free(&x->proofs_sent);
  holt__majority_end(j, x);
  holt__replica_free(j, x->replica);
  holt_list_remove(&x->node);
  free(x);
}

void holt__exchanges_reset(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->exchanges->list, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    holt_dag_link_set_interest(link_of(x), x->interest);
    x->range_chain = HOLT_DAG_NO_CHAIN;
    x->proofs_sent.len = 0;
  }
  holt__replicas_restart(j);
}

const struct holt__exchange *holt__exchange_named(const struct holt_journal *j, const char *name) {
  HOLT_LIST_EACH(&j->exchanges->list, at, next) {
    const struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (strcmp(x->peer->name, name) == 0 && holt_dag_link_is_ready(link_of(x))) return x;
  }
  return NULL;
}

bool holt__exchange_is_owed(struct holt_journal *j, uint32_t chain_number) {
  enum { SILENT_MS = 60000 };
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  holt_dag_chain(j->dag, chain_number, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  if (!holt__vouch_has_note(j, author.directory)) return false;
  const struct holt__exchange *x = holt__exchange_named(j, holt__author_info(j, chain.author).name);
  if (x == NULL || x->has_asked || holt_env_now_ms(j->all->env) - x->begun_ms < SILENT_MS) return true;
  holt__vouch_remove_note(j, author.directory);
  holt__majority_reset(j); /* Those that still wait look again. */
  return false;
}

const char *holt_journals_referral_cause(const struct holt_journals *all, const char *client,
                                         const char *member) {
  const char *cause = NULL;
  HOLT_LIST_EACH(&all->journals, at, next) {
    const struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    if (holt__exchange_named(j, client) == NULL) continue;
    const struct holt__exchange *x = holt__exchange_named(j, member);
    if (x == NULL || !x->is_on_disk) return NULL;
    if (j->was_unwritable) cause = j->name;
  }
  return cause;
}

/* --- Hearing -------------------------------------------------------------------------------------------- */

/* Any message serves as a greeting. */
static void take_flags(struct holt__exchange *x, uint8_t flags) {
  if (flags & TAKES_ALL) holt_dag_link_takes_all(link_of(x));
  x->interest = (flags & ONE_WAY) || !x->may_fetch ? HOLT_DAG_NAMED : HOLT_DAG_KEPT;
  holt_dag_link_set_interest(link_of(x), x->interest);
  if (holt__replica_heard(x->replica) == HOLT__HEARD_NOTHING)
    holt__replica_move(x->replica, HOLT__HEARD_GREETING);
}

static int take_have(struct holt_journal *j, struct holt__exchange *x, uint8_t flags,
                     const struct holt_dag_message *message, struct holt__received *out) {
  bool is_begun = false;
  int rc = holt_dag_link_have(link_of(x), message, &is_begun);
  if (is_begun || (flags & WAITS)) {
    holt__replica_move(x->replica, HOLT__HEARD_TIPS);
    if (x->owes_end || (flags & ASKS)) holt__replica_owe(x->replica, HOLT__OWE_HAVE);
  }
  if (holt_dag_link_next_reveal(link_of(x)) && !x->owes_end) holt__replica_owe(x->replica, HOLT__OWE_HAVE);
  if (is_begun) {
    x->proofs_sent.len = 0; /* A failed commit over there may have lost them. */
    holt__replica_owe(x->replica, HOLT__OWE_PROOFS);
    holt__majority_begin(j, x);
    holt__exchange_put_cursor(j, x);
  }
  out->kind = is_begun ? HOLT__GOT_FULL_HAVE : HOLT__GOT_TIPS;
  return rc;
}

static int take_want(struct holt_journal *j, struct holt__exchange *x,
                     const struct holt_dag_message *message) {
  if (!holt__exchange_may_see(j, x, message->ref.author)) return 0;
  int rc = holt_dag_link_asked(link_of(x), message);
  return rc == HOLT_ENOTFOUND || rc == HOLT_EFULL ? 0 : rc; /* It asks again, or asks another holder. */
}

/* The index knows the hashes of its own tips. */
static void note_older_tip(const struct holt_journal *j, const struct holt_dag_ref *tip,
                           struct holt_writer *starts) {
  struct holt_dag_author author;
  struct holt_dag_chain chain;
  uint32_t number;
  if (holt_dag_author_find(j->dag, tip->author, &number) != 0) return;
  holt_dag_author(j->dag, number, &author);
  if (author.chain == HOLT_DAG_NO_CHAIN || tip->number <= author.horizon) return;
  holt_dag_chain(j->dag, author.chain, &chain);
  struct holt__page_start start = {.chain = author.chain, .number = tip->number};
  if (tip->number < chain.tip) holt_write_bytes(starts, &start, sizeof start);
}

struct holt_journal_page *holt__exchange_prefetch(struct holt_journal *j, uint8_t flags, struct holt_buf body,
                                                  void (*cb)(void *arg), void *arg) {
  struct holt_dag_message message;
  struct holt_writer starts = {0};
  struct holt_journal_page *page = NULL;
  if ((flags & PROOF) || body.len == 0 || body.data[0] != HOLT_DAG_HAVE) return NULL;
  if (!holt_kv_reads_can_hang(j->all->kv) || holt_dag_message_decode(body, &message) != 0) return NULL;
  if (message.flags == 0 && !(flags & WAITS)) return NULL; /* News names entries that were just sent. */
  for (uint32_t i = 0; i < message.count; i++) {
    struct holt_dag_ref tip;
    holt_dag_message_tip(&message, i, &tip);
    note_older_tip(j, &tip, &starts);
  }
  if (starts.len > 0)
    page = holt__page_of_runs(j, holt_logstore_next(j->log), holt_buf(starts.data, starts.len), 0, cb, arg);
  holt_writer_free(&starts);
  return page;
}

int holt__exchange_receive(struct holt_journal *j, struct holt__exchange *x, uint8_t flags,
                           struct holt_buf body, struct holt__received *out) {
  struct holt_dag_message message;
  *out = (struct holt__received){.kind = HOLT__GOT_NOTHING};
  if (flags & PROOF) {
    out->kind = HOLT__GOT_PROOF;
    return 0;
  }
  uint8_t type = body.len > 0 ? body.data[0] : 0;
  if (type >= MAJORITY_QUESTION && type <= ON_DISK) return holt__majority_receive(j, x, body);
  int rc = holt_dag_message_decode(body, &message);
  if (rc != 0) return rc;
  take_flags(x, flags);
  holt_link_adapt(x->peer->link);
  if (message.type == HOLT_DAG_RUN) holt_link_count_entries(x->peer->link);
  if (message.type == HOLT_DAG_HAVE) return take_have(j, x, flags, &message, out);
  if (message.type == HOLT_DAG_WANT) return take_want(j, x, &message);
  if (message.type == HOLT_DAG_TAKES)
    holt_dag_link_takes(link_of(x), &message);
  else if (message.type == HOLT_DAG_RUN)
    out->kind = HOLT__GOT_RUN;
  else if (!j->options.is_one_way)
    *out = (struct holt__received){.kind = HOLT__GOT_HORIZON, .horizon = message.bytes};
  return 0;
}

/* --- Every turn ----------------------------------------------------------------------------------------- */

static void ask_for_missing(struct holt_journal *j) {
  struct holt_dag_want want;
  while (holt_dag_next_want(j->dag, &want))
    HOLT_LIST_EACH(&j->exchanges->list, at, next) {
      struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
      if (x->peer->source == want.source && x->peer->link != NULL) holt__exchange_ask(j, x, &want.ref);
    }
}

/* Once a connection: all that the other told us of is durable here. */
static void look_caught_up(struct holt_journal *j, struct holt__exchange *x) {
  if (x->was_caught_up || !holt_dag_link_is_caught_up(link_of(x))) return;
  x->was_caught_up = true;
  holt__journal_tell(j, HOLT_JOURNAL_SYNCED, x->peer->name, 0, NULL);
}

void holt__exchanges_turn(struct holt_journal *j, bool is_settled) {
  bool is_more = false;
  ask_for_missing(j);
  HOLT_LIST_EACH(&j->exchanges->list, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    struct holt_dag_ref ref;
    if (x->peer->link == NULL || !holt_link_is_up(x->peer->link)) continue;
    if (holt__replica_heard(x->replica) == HOLT__HEARD_NOTHING) {
      if (x->owes_greeting) holt__exchange_tell_tips(j, x, NULL, 0);
      x->owes_greeting = false;
      continue;
    }
    holt__deferral_review(j, x);
    if (holt_dag_link_next_question(link_of(x)))
      holt__replica_owe(x->replica, HOLT__OWE_HAVE | HOLT__OWE_QUESTION);
    if (holt__replica_owes(x->replica, HOLT__OWE_HORIZONS))
      holt__exchange_tell_horizons(j, x); /* before what rests on them */
    if (holt__replica_owes(x->replica, HOLT__OWE_HAVE) && is_settled) {
      holt__exchange_tell_all(j, x);
      is_more = true; /* what was put off for it goes on, whether or not anything comes in */
    }
    holt__exchange_tell_reissued(j, x);
    if (is_settled) look_caught_up(j, x);
    while (holt_dag_link_next_want(link_of(x), &ref)) holt__exchange_ask(j, x, &ref);
    is_more = holt__exchange_pump(j, x) || is_more;
  }
  if (is_more) holt__journal_stir(j);
}
