/* check.c - received runs are hashed, linked and verified, and then offered to the index.
 *
 * The journal cannot write: the runs are acknowledged and forgotten. They come again with the next full
 * exchange. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/authors/authors.h"
#include "journal/exchange/exchange.h"
#include "journal/repair/repair.h"
#include "journal/storage/storage.h"
#include "journal/writing/writing_impl.h"

enum {
  CHECK_BYTES = 1 << 20, /* So many bytes of messages are checked at once. */
  COMMIT_BYTES = 8 << 20 /* No check begins while more than this is admitted and not durable. */
};

struct holt__checking {
  struct holt_list inbox; /* The window of each link bounds it. */
  bool is_busy;
  /* The rest belongs to the worker while it runs. */
  struct holt_work work;
  struct holt_crypto *crypto;
  struct holt_list items;
};

void holt__checking_init(struct holt_journal *j) {
  j->checking = holt_alloc(sizeof *j->checking);
  holt_list_init(&j->checking->inbox);
  holt_list_init(&j->checking->items);
  j->checking->crypto = holt_crypto_new();
}

/* The messages that are left are freed with their peers. */
void holt__checking_free(struct holt_journal *j) {
  holt_crypto_free(j->checking->crypto);
  free(j->checking);
}

bool holt__checking_is_busy(const struct holt_journal *j) {
  return j->checking->is_busy;
}

void holt__checking_add(struct holt_journal *j, struct holt__inbound *inbound) {
  holt_list_push(&j->checking->inbox, &inbound->node);
}

static void check(void *arg) {
  struct holt_journal *j = arg;
  struct holt__checking *c = j->checking;
  struct holt_dag_ops ops = holt__dag_ops(c->crypto);
  HOLT_LIST_EACH(&c->items, at, next) {
    struct holt__inbound *inbound = HOLT_CONTAINER(at, struct holt__inbound, node);
    if (inbound->is_proof) continue;
    inbound->reason = holt_dag_run_read(&inbound->run, holt_buf(inbound->message, inbound->len), j->name,
                                        &ops, &j->options.limits);
  }
}

void holt__checking_start(struct holt_journal *j, void (*done)(void *j)) {
  struct holt__checking *c = j->checking;
  if (c->is_busy || holt_list_is_empty(&c->inbox) || holt__chunks_bytes(j) > COMMIT_BYTES) return;
  HOLT_ASSERT(holt_list_is_empty(&c->items));
  size_t bytes = 0;
  while (!holt_list_is_empty(&c->inbox) && bytes < CHECK_BYTES) {
    struct holt__inbound *inbound = HOLT_CONTAINER(holt_list_shift(&c->inbox), struct holt__inbound, node);
    bytes += inbound->len;
    holt_list_push(&c->items, &inbound->node);
  }
  c->is_busy = true;
  c->work = (struct holt_work){.run = check, .done = done, .arg = j};
  holt_env_work(j->all->env, &c->work);
  holt__stall_begin(j->all, HOLT__STALL_COMPUTE);
}

static void offer(struct holt_journal *j, struct holt__inbound *inbound) {
  struct holt_dag_result result = {.outcome = HOLT_DAG_REFUSED, .reason = inbound->reason};
  struct holt__journal_peer *peer = inbound->peer;
  uint64_t source = peer->source;
  if (inbound->is_proof) {
    holt__proof_received(j, holt_buf(inbound->message, inbound->len), peer->identity);
    holt__inbound_done(inbound);
    return;
  }
  if (holt__is_limited(j, peer->identity) && holt__exchange_of(j, peer) == NULL) {
    holt__inbound_done(inbound); /* It is judged by its link, and comes again with the next one. */
    return;
  }
  if (j->options.is_one_way && inbound->reason == HOLT_DAG_NONE) { /* It can only be a repair. */
    holt__damages_look(j, &inbound->run);
    holt__inbound_done(inbound);
    return;
  }
  struct holt__exchange *exchange = holt__exchange_of(j, peer);
  if (inbound->reason == HOLT_DAG_NONE) {
    if (exchange != NULL && holt__exchange_defers(j, exchange, &inbound->run)) {
      holt__inbound_done(inbound);
      return;
    }
    holt_dag_offer(j->dag, &inbound->run, source, &result);
    bool is_supplied = result.outcome == HOLT_DAG_ADMITTED || result.outcome == HOLT_DAG_DUPLICATE;
    if (exchange != NULL && is_supplied) holt__exchange_has_supplied(j, exchange);
  }
  /* The sender may not have heard yet of an author that was withheld from it. */
  bool is_late = result.reason == HOLT_DAG_BELOW_HORIZON && exchange != NULL;
  if (result.outcome == HOLT_DAG_REFUSED && is_late) {
    j->counts.duplicates++;
  } else if (result.outcome == HOLT_DAG_REFUSED && result.reason == HOLT_DAG_STORE) {
    holt__damages_look(j, &inbound->run); /* not its fault: what is damaged here stood in the way */
    holt__journal_report_bad_pages(j);
  } else if (result.outcome == HOLT_DAG_REFUSED && !result.is_again) {
    struct holt_err err;
    j->counts.refused++;
    holt_err_set(&err, HOLT_EPROTOCOL, "journal '%s': entries that %s sent were refused: %s", j->name,
                 peer->name, holt_dag_reason_text(result.reason));
    holt__journal_tell(j, HOLT_JOURNAL_REFUSED, peer->name, 0, &err);
  } else if (result.outcome == HOLT_DAG_DUPLICATE) {
    j->counts.duplicates++;
    if (exchange != NULL)
      holt_dag_link_duplicate(holt__replica_link(holt__exchange_replica(exchange)), &inbound->run);
    holt__damages_look(j, &inbound->run);
  }
  for (size_t i = 0; i < result.evicted_count; i++) holt__replicas_owe_have_to(j, result.evicted[i]);
  /* Even a refusal may have released other runs. */
  holt__writing_enqueue(j, &result, &inbound->run, inbound);
}

void holt__checking_finish(struct holt_journal *j) {
  struct holt__checking *c = j->checking;
  HOLT_ASSERT(c->is_busy);
  c->is_busy = false;
  holt__stall_end(j->all, HOLT__STALL_COMPUTE);
  if (holt__journal_has_ended(j)) return;
  struct holt_list *at;
  while ((at = holt_list_shift(&c->items)) != NULL) {
    struct holt__inbound *inbound = HOLT_CONTAINER(at, struct holt__inbound, node);
    if (j->state != HOLT__WRITABLE)
      holt__inbound_done(inbound);
    else
      offer(j, inbound);
  }
}
