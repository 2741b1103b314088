/* backfill.c - the names of authors that the SQL view lacks in a converted or rebuilt store. */
#include "base/log.h"
#include "journal/authors/authors_impl.h"
#include "journal/storage/storage.h"

struct unnamed {
  struct holt_journals *all;
  struct holt_writer list; /* of key, name, 0 */
};

static void find_unnamed(struct holt_journal *j, struct holt_writer *list) {
  struct holt_kv_txn *txn;
  struct holt_dag_author author;
  struct holt_buf name;
  if (holt_kv_begin(j->all->kv, &txn) != 0) return;
  for (uint32_t i = 0; i < holt_dag_author_count(j->dag); i++) {
    holt_dag_author(j->dag, i, &author);
    if (holt_kv_get(txn, holt__journals_names_table(j->all), holt_buf(author.key, HOLT_DAG_KEY), &name) !=
        HOLT_ENOTFOUND)
      continue;
    const struct holt__author *known = holt__author(j, i);
    const char *node = known->node;
    if (*node == '\0') continue; /* its opening may be mended later */
    if (known->proven_to > 0 || known->is_disputed) holt__author_save(j, known);
    holt_write_bytes(list, author.key, HOLT_DAG_KEY);
    holt_write_bytes(list, node, strlen(node) + 1);
  }
  holt_kv_end(txn);
}

static int write_names(void *arg, struct holt_kv_txn *txn) {
  const struct unnamed *u = arg;
  int rc = 0;
  for (size_t at = 0; at < u->list.len && rc == 0;) {
    const char *node = (const char *)u->list.data + at + HOLT_DAG_KEY;
    rc = holt__view_name(u->all, txn, u->list.data + at, node);
    at += HOLT_DAG_KEY + strlen(node) + 1;
  }
  return rc;
}

void holt__authors_backfill_view(struct holt_journal *j) {
  struct unnamed u = {.all = j->all};
  struct holt_err err;
  if (j->all->directory == NULL) return;
  find_unnamed(j, &u.list);
  /* A creation ends by bringing the view up to date. */
  int rc = holt__creation_is_writing(j->all) ? 0 : holt__view_define(j->all, &err);
  if (rc == 0 && u.list.len > 0) rc = holt_kv_run(j->all->kv, write_names, &u, &err);
  if (rc != 0)
    holt_log(HOLT_LOG_WARN, "journal '%s': the SQL view 'events' is incomplete until the next start: %s",
             j->name, err.message);
  holt_writer_free(&u.list);
}
