/* journal.c - opening, configuring and closing one journal. core/core.h has the order of its modules.
 *
 * An opening loads the authors' records, not the entries. */
#include "journal/journal.h"

#include <stdio.h>

#include "base/log.h"
#include "base/mem.h"
#include "env/hang.h"
#include "journal/authors/authors.h"
#include "journal/cursors.h"
#include "journal/dispatch.h"
#include "journal/exchange/exchange.h"
#include "journal/pipeline.h"
#include "journal/read.h"
#include "journal/repair/repair.h"
#include "journal/retention/retention.h"
#include "journal/storage/storage.h"
#include "journal/teardown.h"
#include "journal/writing/writing.h"

/* A journal has four tables, and the node two. */
_Static_assert(HOLT_JOURNALS_MAX == (HOLT_KV_TABLES_MAX - 2) / 4, "the store's tables limit the journals");

static uint32_t emit_bytes_max(const struct holt_journal_config *config) {
  struct holt_dag_limits usual;
  holt_dag_limits_default(&usual);
  return config->entry_bytes_max > 0 ? config->entry_bytes_max : usual.entry_bytes;
}

void holt_journal_configure(struct holt_journal *j, const struct holt_journal_config *config) {
  j->emit_bytes_max = emit_bytes_max(config);
  holt__retention_configure(j, config);
  if (!holt__authors_configure(j, config)) return;
  holt__replicas_restart(j);
  holt__journal_stir(j);
}

static struct holt_journal *journal_new(struct holt_journals *all, const struct holt_journal_config *config) {
  struct holt_journal *j = holt_alloc(sizeof *j);
  j->all = all;
  holt_list_init(&j->node);
  snprintf(j->name, sizeof j->name, "%s", config->name);
  holt_dag_options_default(&j->options);
  j->options.limits.entry_bytes =
      config->take_bytes_max > 0 ? config->take_bytes_max : HOLT_JOURNAL_ENTRY_MAX;
  j->options.hash_at = holt__journal_hash_at;
  j->options.arg = j;
  j->emit_bytes_max = emit_bytes_max(config);
  j->loop_crypto = holt_crypto_new();
  j->chain = holt__journals_new_chain(all);
  j->self = UINT32_MAX;

  holt__replicas_init(j);
  holt__writeback_init(j);
  holt__notes_init(j);
  holt__chunks_init(j);
  holt__tail_init(j);
  holt__cursors_init(j);
  holt__authors_init(j, config);
  holt__exchanges_init(j);
  holt__repair_init(j);
  holt__retention_init(j, config);
  holt__writing_init(j);
  holt__journal_reader_init(j);
  holt__journal_pipeline_init(j);
  return j;
}

static int load(struct holt_journal *j, struct holt_err *err) {
  struct holt_logstore_options options = {.kv = j->all->kv,
                                          .name = j->name,
                                          .hash = holt__dag_ops(j->loop_crypto).hash,
                                          .arg = j->loop_crypto,
                                          .label = holt_dag_label,
                                          .mark_ms = holt__retention_mark_ms(j)};
  int rc = holt_logstore_open(&options, &j->log, err);
  if (rc != 0) return rc;
  bool is_rebuilt = holt__rebuild_is_due(j);
  rc = is_rebuilt ? holt__rebuild(j, &options, err) : holt__journal_index_load(j, err);
  if (rc != 0) return rc;
  struct holt_err why;
  if (holt_logstore_index_keys(j->log, &why) != 0)
    holt_log(HOLT_LOG_WARN, "journal '%s': reading by key is slow until its index is written: %s", j->name,
             why.message);
  holt_list_push(&j->all->journals, &j->node);
  holt__cursors_load(j);
  holt__notes_load(j);
  holt__authors_backfill_view(j);
  holt__damages_load(j);
  holt__retention_load(j, is_rebuilt);
  return 0;
}

/* The index of keys is the last thing that an opening writes: a journal that has it opens by reading. */
static int look_obstacle(struct holt_journals *all, const char *name, struct holt_err *err) {
  const struct holt_err *stall = holt__stall_error(all);
  int rc = stall != NULL ? stall->code : holt_kv_obstacle(all->kv);
  if (rc == 0 || holt_logstore_keys_state(all->kv, name) == HOLT_KV_KEYS_WHOLE) return 0;
  if (stall != NULL) return holt_err_set(err, HOLT_EBUSY, "%s", stall->message);
  if (rc == HOLT_EBUSY) return holt_err_set(err, rc, "the store in '%s' is being compacted", all->directory);
  return holt_err_set(err, HOLT_EAGAIN,
                      "cannot write to the store in '%s': another program holds its write lock; end that "
                      "program's transaction",
                      all->directory);
}

static void on_probed(void *arg) {
  struct holt_journals *all = arg;
  holt__creation_probed(all);
  if (all->phase == HOLT__ENDED) holt__journals_reap(all);
}

static int refuse_too_many(const char *name, struct holt_err *err) {
  return holt_err_set(
      err, HOLT_EFULL,
      "cannot open the journal '%s': a node opens at most %d journals between two starts, closed "
      "ones included; put the entries of several sources into one journal, each with its own key",
      name, HOLT_JOURNALS_MAX);
}

static int open_new(struct holt_journals *all, const struct holt_journal_config *config,
                    struct holt_journal **out, struct holt_err *err) {
  bool can_wait = config->can_retry && all->directory != NULL;
  bool uses_worker = can_wait && config->has_timeout;
  int rc = uses_worker ? holt__creation_probe(all, on_probed, err) : 0;
  if (rc == 0) rc = holt__journals_open_store(all, err);
  if (rc == 0 && config->can_retry) rc = look_obstacle(all, config->name, err);
  if (rc == 0 && uses_worker) rc = holt__creation_write(all, config->name, err);
  if (rc != 0) return rc;
  holt__creation_write_now(all, config->name);
  struct holt_journal *j = *out = journal_new(all, config);
  rc = load(j, err);
  if (rc != 0) holt__journal_abandon(j);
  return rc == HOLT_EFULL ? refuse_too_many(config->name, err) : rc;
}

static struct holt_hang_alarm *start_alarm(const struct holt_journals *all, const char *name) {
  enum { ALARM_MS = 10000 };
  char text[HOLT_LOG_BYTES];
  if (all->directory == NULL) return NULL;
  snprintf(text, sizeof text,
           "%s: opening the journal '%s' has held up the process for %d s: the disk of '%s' hangs, or there "
           "is much to read",
           all->node_name, name, ALARM_MS / 1000, all->directory);
  return holt_hang_alarm_start(all->env, ALARM_MS, text);
}

static struct holt_journal *find(struct holt_journals *all, const char *name) {
  HOLT_LIST_EACH(&all->journals, at, next) {
    struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    if (strcmp(j->name, name) == 0) return j;
  }
  return NULL;
}

int holt_journal_open(struct holt_journals *all, const struct holt_journal_config *config,
                      struct holt_journal **out, struct holt_err *err) {
  size_t len = strlen(config->name);
  if (all->phase != HOLT__RUNNING) return holt_err_set(err, HOLT_ECLOSED, "the node is closed");
  if (len == 0 || len > HOLT_LOGSTORE_NAME_MAX)
    return holt_err_set(err, HOLT_EINVAL, "the name of a journal has 1 to %d bytes, not %zu",
                        HOLT_LOGSTORE_NAME_MAX, len);
  if (config->entry_bytes_max > HOLT_JOURNAL_ENTRY_MAX)
    return holt_err_set(err, HOLT_EINVAL, "max_entry_bytes may be %u at most", HOLT_JOURNAL_ENTRY_MAX);
  struct holt_journal *j = find(all, config->name);
  if (j == NULL) {
    struct holt_hang_alarm *alarm = start_alarm(all, config->name);
    int rc = open_new(all, config, &j, err);
    if (rc == HOLT_ECORRUPT && holt__journals_close_damaged(all)) rc = open_new(all, config, &j, err);
    holt_hang_alarm_stop(alarm);
    if (rc != 0) return rc;
  }
  if (j->opens++ == 0) {
    holt__cursors_open(j);
    holt__journal_connect(j);
  }
  *out = j;
  return 0;
}

void holt_journal_close(struct holt_journal *j) {
  if (--j->opens > 0) return;
  holt__journal_disconnect(j);
  holt__writeback_now(j);
  holt__journal_stir(j);
}
