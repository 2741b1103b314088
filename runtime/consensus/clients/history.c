/* history.c - which history of its cluster a client has seen.
 *
 * - A member tells the mark of the present term (cluster/core/marks.h), and the client keeps the latest mark
 *   with the highest index that it has seen under it. HELLO has both.
 * - WELCOME says that the cluster lacks that history: a new *era* begins. The client forgets its revisions,
 *   its session and its leases, and tells its listeners and watches.
 * - The client accepts a cluster that is unrelated to its own, as one that began anew in memory: the same. */
#include "base/log.h"
#include "consensus/clients/client_impl.h"
#include "net/link/failover.h"
#include "net/link/revisions.h"

void holt__history_greet(struct holt_client *c, struct holt_writer *hello) {
  c->is_marked = false;
  holt_write_u64(hello, c->mark);
  holt_write_u64(hello, c->marked);
}

bool holt__history_record(struct holt_client *c, struct holt_reader *in) {
  uint64_t mark = holt_read_u64(in);
  if (in->failed || !holt__is_served(c)) return false;
  c->is_marked = mark != 0;
  if (c->is_marked) c->mark = mark;
  return true;
}

void holt__history_advance(struct holt_client *c, uint64_t index) {
  if (index > c->seen) c->seen = index;
  holt_links_note_revision(c->dialer.links, c->cluster_id, index);
  if (c->is_marked) c->marked = index;
}

void holt__history_forget(struct holt_client *c) {
  c->seen = c->mark = c->marked = 0;
}

void holt__history_begin_era(struct holt_client *c) {
  holt__history_forget(c);
  c->era++;
  holt_cluster_replace(c->end.cluster);
  holt__questions_end_passive(c, HOLT_EBUSY);
}

void holt__history_go_back(struct holt_client *c, enum holt_history history) {
  const char *name = holt_links_config(c->dialer.links)->name;
  if (history == HOLT_HISTORY_OTHER)
    holt_log(HOLT_LOG_WARN,
             "%s: the cluster has gone back to an older state, as after a restore of its data directories: "
             "it lacks writes that this client saw up to revision %llu; the client goes on with the present "
             "state: its locks and job leases end, and its listeners get resync",
             name, (unsigned long long)c->seen);
  else
    holt_log(
        HOLT_LOG_WARN,
        "%s: this client was away for too many leader elections to tell whether the cluster was restored "
        "since revision %llu; it assumes so: its locks and job leases end, and its listeners get resync",
        name, (unsigned long long)c->seen);
  holt__history_begin_era(c);
}

uint64_t holt_client_cluster_id(const struct holt_client *c) {
  return c->cluster_id;
}

uint32_t holt_client_era(const struct holt_client *c) {
  return c->era;
}
