/* create.c - an opening with a time-out leaves the waiting for the disk to a worker, and asks again later.
 *
 * - The store is not open: a worker probes the disk first, since the store itself opens on the loop.
 * - The journal is new: one job makes its tables, and the next one the view. The opening then only reads.
 * - A job fails: the disk has answered, so the opening tries on the loop, and reports the error. */
#include <stdio.h>

#include "env/hang.h"
#include "journal/core/core.h"

enum { TRUST_MS = 1000 };

static void trust_disk(struct holt_journals *all) {
  all->creation.trusted_until_ms = holt_env_now_ms(all->env) + TRUST_MS;
}

static bool take_trust(struct holt_journals *all) {
  bool is_trusted = holt_env_now_ms(all->env) < all->creation.trusted_until_ms;
  all->creation.trusted_until_ms = 0;
  return is_trusted;
}

static int busy(const struct holt_journals *all, struct holt_err *err) {
  return holt_err_set(err, HOLT_EBUSY, "the disk of '%s' has not finished a write", all->directory);
}

static void probe(void *arg) {
  const struct holt_journals *all = arg;
  holt_hang_probe(all->env, all->directory);
}

static void on_probed(void *arg) {
  struct holt_journals *all = arg;
  all->creation.is_probing = false;
  if (all->kv == NULL) trust_disk(all);
  holt__journals_bury(all);
}

int holt__creation_probe(struct holt_journals *all, struct holt_err *err) {
  struct holt__creation *c = &all->creation;
  if (all->kv != NULL || take_trust(all)) return 0;
  if (!c->is_probing) {
    c->is_probing = true;
    c->probe = (struct holt_work){.run = probe, .done = on_probed, .arg = all, .path = all->directory};
    holt_env_work(all->env, &c->probe);
  }
  return busy(all, err);
}

void holt__creation_clear(struct holt__creation *c) {
  if (c->log != NULL) holt_logstore_close(c->log);
  holt_writer_free(&c->view);
  c->log = NULL;
  c->view = (struct holt_writer){0};
  c->is_writing = false;
}

static int write_step(void *arg, struct holt_kv_txn *txn) {
  const struct holt_journals *all = arg;
  if (all->creation.log != NULL) return holt_logstore_create(all->creation.log, txn);
  return holt_kv_put_view(txn, HOLT__VIEW, (const char *)all->creation.view.data);
}

static void on_written(void *arg, int status, const struct holt_err *err);

static void submit(struct holt_journals *all) {
  all->creation.is_writing = true;
  all->creation.job = (struct holt_kv_job){.write = write_step, .done = on_written, .arg = all};
  holt_kv_submit(all->kv, &all->creation.job);
  holt__journals_checkup_start(all);
}

/* Other journals may have been made during the last job. `written` is the view of that job, if it had one. */
static int update_view(struct holt_journals *all, const char *written) {
  struct holt_err ignored;
  int rc = holt__view_query(all, &all->creation.view, &ignored);
  if (rc != 0) return rc;
  const char *query = (const char *)all->creation.view.data;
  bool is_written = written != NULL && strcmp(written, query) == 0;
  if (!is_written && !holt_kv_has_view(all->kv, HOLT__VIEW, query)) submit(all);
  return 0;
}

static void on_written(void *arg, int status, const struct holt_err *err) {
  struct holt_journals *all = arg;
  struct holt_writer written = all->creation.view;
  (void)err;
  all->creation.view = (struct holt_writer){0};
  holt__creation_clear(&all->creation);
  if (status == 0 && !all->is_dead) status = update_view(all, (const char *)written.data);
  if (status != 0) trust_disk(all);
  holt_writer_free(&written);
}

int holt__creation_write(struct holt_journals *all, const char *name, struct holt_err *err) {
  struct holt__creation *c = &all->creation;
  if (c->is_writing) {
    bool is_whole =
        strcmp(c->name, name) != 0 && holt_logstore_keys_state(all->kv, name) == HOLT_KV_KEYS_WHOLE;
    return is_whole ? 0 : busy(all, err);
  }
  if (take_trust(all)) return 0;
  holt__creation_clear(c);
  c->log = holt_logstore_plan(all->kv, name);
  if (c->log == NULL) return 0;
  snprintf(c->name, sizeof c->name, "%s", name);
  submit(all);
  return busy(all, err);
}
