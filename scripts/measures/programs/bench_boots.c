/* Fills the journal "sales" of a data directory as if devices had started many times, with one entry "Sale"
 * for each start. It signs the entries, and hands them to the index without a link. The measure
 * group-boots runs it.
 *
 *   bench_boots DIRECTORY STARTS */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "env/uv.h"
#include "journal/writing/writing_impl.h"

enum { COMMIT_STARTS = 1000 };

static struct holt_signer *signer_of(uint64_t number) {
  uint8_t seed[HOLT_KEY_BYTES] = {0};
  holt_put_u64(seed, number);
  return holt_signer_new(seed);
}

static void add(struct holt_journal *j, struct holt_dag_run *run, struct holt_dag_entry entry,
                const struct holt_signer *chain) {
  struct holt_dag_ops ops = holt__dag_ops(j->loop_crypto);
  struct holt_dag_result result;
  entry.time_ms = holt__journal_wall_ms(j);
  int rc = holt_dag_run_add(run, &entry, &ops, &j->options.limits);
  if (rc == 0) rc = holt_dag_run_sign(run, j->name, &ops, chain);
  HOLT_ASSERT(rc == 0);
  holt_dag_offer(j->dag, run, 0, &result);
  HOLT_ASSERT(result.outcome == HOLT_DAG_ADMITTED);
  holt__writing_enqueue(j, &result, run, NULL);
}

static void boot(struct holt_journal *j, const struct holt_signer *directory, uint64_t number) {
  struct holt_dag_ops ops = holt__dag_ops(j->loop_crypto);
  struct holt_signer *chain = signer_of(number);
  const uint8_t *key = holt_signer_public(chain);
  struct holt_dag_certificate certificate = {.node = "shop"};
  struct holt_writer payload = {0};
  struct holt_dag_run opening = {0}, sale = {0};
  memcpy(certificate.directory, holt_signer_public(directory), HOLT_DAG_KEY);
  int rc = holt_dag_certificate_make(&payload, &certificate, j->name, key, &ops, directory);
  HOLT_ASSERT(rc == 0);
  holt_dag_run_begin(&opening, key, 1, NULL);
  add(j, &opening,
      (struct holt_dag_entry){.kind = HOLT_DAG_OPENING,
                              .name = holt_buf_text("opening"),
                              .payload = holt_buf(payload.data, payload.len)},
      chain);
  holt_dag_run_begin(&sale, key, 2, holt_dag_run_tip(&opening));
  add(j, &sale,
      (struct holt_dag_entry){
          .kind = HOLT_DAG_EVENT, .name = holt_buf_text("Sale"), .payload = holt_buf_text("1")},
      chain);
  holt_dag_run_free(&sale);
  holt_dag_run_free(&opening);
  holt_writer_free(&payload);
  holt_signer_free(chain);
}

int main(int argc, char **argv) {
  static const struct holt_journals_ops ops = {0};
  struct holt_journal *j;
  struct holt_err err;
  if (argc != 3) return 2;
  uint64_t starts = strtoull(argv[2], NULL, 10);
  struct holt_env *env = holt_env_uv_new();
  struct holt_journals *all = holt_journals_new(env, "office", argv[1], &ops, NULL);
  if (holt_journal_open(all, &(struct holt_journal_config){.name = "sales"}, &j, &err) != 0) {
    fprintf(stderr, "%s\n", err.message);
    return 1;
  }
  struct holt_signer *directory = signer_of(0);
  for (uint64_t number = 1; number <= starts; number++) {
    boot(j, directory, number);
    if (number % COMMIT_STARTS != 0 && number != starts) continue;
    holt__journal_stir(j);
    while (holt_journal_next(j) <= 2 * number) holt_env_turn(env, true);
  }
  holt_signer_free(directory);
  holt_journals_close(all);
  while (!holt_journals_are_idle(all)) holt_env_turn(env, true);
  holt_journals_free(all);
  holt_env_free(env);
  return 0;
}
