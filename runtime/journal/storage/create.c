/* create.c - an opening with a time-out leaves the waiting for the disk to a worker, and asks again later.
 *
 * - The store is not open: a worker probes the disk first, since the store itself opens on the loop.
 * - The journal is new: one job makes its tables, and the next one the view. The opening then only reads.
 * - A job fails: the disk has answered, so the opening tries on the loop, and reports the error.
 *
 * An opening on the loop makes a new journal and the view in one commit. After each commit that changes the
 * schema, SQLite parses the tables of all journals again. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "env/hang.h"
#include "journal/storage/storage.h"

struct holt__creation {
  struct holt_work probe;
  struct holt_kv_job job;
  bool is_probing, is_writing;
  char name[HOLT_LOGSTORE_NAME_MAX + 1];
  struct holt_logstore *log;
  struct holt_writer view;
  uint64_t trusted_until_ms; /* Until then one opening may write on the loop: the disk has just answered. */
};

enum { TRUST_MS = 1000 };

static void trust_disk(struct holt_journals *all) {
  all->creation->trusted_until_ms = holt_env_now_ms(all->env) + TRUST_MS;
}

static bool take_trust(struct holt_journals *all) {
  bool is_trusted = holt_env_now_ms(all->env) < all->creation->trusted_until_ms;
  all->creation->trusted_until_ms = 0;
  return is_trusted;
}

static int busy(const struct holt_journals *all, struct holt_err *err) {
  return holt_err_set(err, HOLT_EBUSY, "the disk of '%s' has not finished a write", all->directory);
}

static void probe(void *arg) {
  const struct holt_journals *all = arg;
  holt_hang_probe(all->env, all->directory);
}

void holt__creation_probed(struct holt_journals *all) {
  all->creation->is_probing = false;
  if (all->kv == NULL) trust_disk(all);
}

int holt__creation_probe(struct holt_journals *all, void (*done)(void *all), struct holt_err *err) {
  struct holt__creation *c = all->creation;
  if (all->kv != NULL || take_trust(all)) return 0;
  if (!c->is_probing) {
    c->is_probing = true;
    c->probe = (struct holt_work){.run = probe, .done = done, .arg = all, .path = all->directory};
    holt_env_work(all->env, &c->probe);
  }
  return busy(all, err);
}

static void clear(struct holt__creation *c) {
  if (c->log != NULL) holt_logstore_close(c->log);
  holt_writer_free(&c->view);
  c->log = NULL;
  c->view = (struct holt_writer){0};
  c->is_writing = false;
}

static int write_step(void *arg, struct holt_kv_txn *txn) {
  const struct holt_journals *all = arg;
  if (all->creation->log != NULL) return holt_logstore_create(all->creation->log, txn);
  return holt_kv_put_view(txn, HOLT__VIEW, (const char *)all->creation->view.data);
}

static void on_written(void *arg, int status, const struct holt_err *err);

static void submit(struct holt_journals *all) {
  all->creation->is_writing = true;
  all->creation->job = (struct holt_kv_job){.write = write_step, .done = on_written, .arg = all};
  holt_kv_submit(all->kv, &all->creation->job);
  holt__stall_begin(all, HOLT__STALL_CREATE);
}

/* Other journals may have been made during the last job. `written` is the view of that job, if it had one. */
static int update_view(struct holt_journals *all, const char *written) {
  struct holt_err ignored;
  int rc = holt__view_query(all, NULL, &all->creation->view, &ignored);
  if (rc != 0) return rc;
  const char *query = (const char *)all->creation->view.data;
  bool is_written = written != NULL && strcmp(written, query) == 0;
  if (!is_written && !holt_kv_has_view(all->kv, HOLT__VIEW, query)) submit(all);
  return 0;
}

static void on_written(void *arg, int status, const struct holt_err *err) {
  struct holt_journals *all = arg;
  struct holt_writer written = all->creation->view;
  (void)err;
  holt__stall_end(all, HOLT__STALL_CREATE);
  all->creation->view = (struct holt_writer){0};
  clear(all->creation);
  if (status == 0 && all->phase != HOLT__ENDED) status = update_view(all, (const char *)written.data);
  if (status != 0) trust_disk(all);
  holt_writer_free(&written);
}

int holt__creation_write(struct holt_journals *all, const char *name, struct holt_err *err) {
  struct holt__creation *c = all->creation;
  if (c->is_writing) {
    bool is_whole =
        strcmp(c->name, name) != 0 && holt_logstore_keys_state(all->kv, name) == HOLT_KV_KEYS_WHOLE;
    return is_whole ? 0 : busy(all, err);
  }
  if (take_trust(all)) return 0;
  clear(c);
  c->log = holt_logstore_plan(all->kv, name);
  if (c->log == NULL) return 0;
  snprintf(c->name, sizeof c->name, "%s", name);
  submit(all);
  return busy(all, err);
}

struct new_journal {
  struct holt_logstore *log;
  struct holt_writer view;
};

static int write_whole(void *arg, struct holt_kv_txn *txn) {
  const struct new_journal *made = arg;
  int rc = holt_logstore_create(made->log, txn);
  return rc == 0 ? holt_kv_put_view(txn, HOLT__VIEW, (const char *)made->view.data) : rc;
}

void holt__creation_write_now(struct holt_journals *all, const char *name) {
  struct holt_err ignored;
  /* The tables of a running job may appear at any moment, and that job brings the view up to date. */
  if (all->directory == NULL || all->creation->is_writing) return;
  struct new_journal made = {.log = holt_logstore_plan(all->kv, name)};
  if (made.log == NULL) return;
  if (holt__view_query(all, name, &made.view, &ignored) == 0)
    (void)holt_kv_run(all->kv, write_whole, &made, NULL);
  holt_logstore_close(made.log);
  holt_writer_free(&made.view);
}

bool holt__creation_is_probing(const struct holt_journals *all) {
  return all->creation->is_probing;
}

bool holt__creation_is_writing(const struct holt_journals *all) {
  return all->creation->is_writing;
}

void holt__creation_init(struct holt_journals *all) {
  all->creation = holt_alloc(sizeof *all->creation);
}

void holt__creation_free(struct holt_journals *all) {
  clear(all->creation);
  free(all->creation);
}
