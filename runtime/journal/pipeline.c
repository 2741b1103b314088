/* pipeline.c - the order of a journal's work.
 *
 * Work is put off to the end of the loop's turn, so that emits are sealed together, runs checked together,
 * and chunks committed together. Whenever a worker returns, each stage that can starts again. */
#include "journal/pipeline.h"

#include "journal/exchange/exchange.h"
#include "journal/exchange/majority.h"
#include "journal/retention/retention.h"
#include "journal/teardown.h"
#include "journal/writing/writing.h"

static void start_stages(struct holt_journal *j);

static void on_sealed(void *arg) {
  struct holt_journal *j = arg;
  holt__sealing_finish(j);
  if (holt__journal_has_ended(j))
    holt__journal_reap(j);
  else
    start_stages(j);
}

/* After a check or a commit there is something to tell the replicas. */
static void go_on(struct holt_journal *j) {
  if (holt__journal_has_ended(j)) {
    holt__journal_reap(j);
    return;
  }
  start_stages(j);
  holt__journal_stir(j);
}

static void on_checked(void *arg) {
  holt__checking_finish(arg);
  go_on(arg);
}

static void on_committed(void *arg, int status, const struct holt_err *err) {
  holt__commit_finish(arg, status, err);
  go_on(arg);
}

/* While a replica waits for a full HAVE nothing new is admitted, so that the commits come to an end. */
static void start_stages(struct holt_journal *j) {
  if (holt__journal_has_ended(j)) return;
  if (!holt__replicas_await_have(j) || !holt__journal_is_running(j)) {
    bool is_sealed = holt__sealing_start(j, holt__commit_is_settled(j), on_sealed);
    if (is_sealed) start_stages(j);
    holt__checking_start(j, on_checked);
  }
  holt__commit_start(j, on_committed);
}

static void on_turn(void *arg) {
  struct holt_journal *j = arg;
  holt__journal_tell_report(j);
  start_stages(j);
  holt__exchanges_turn(j, holt__commit_is_settled(j));
  if (!holt__majority_turn(j)) return;
  holt__retention_look_soon(j);
  holt__emit_queue_look(j);
}

void holt__journal_pipeline_init(struct holt_journal *j) {
  holt_post_init(&j->turn, on_turn, j);
}
