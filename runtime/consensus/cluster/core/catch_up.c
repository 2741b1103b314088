/* catch_up.c - decides when a member has the cluster's state, so that its objects can be read. */
#include <stdlib.h>

#include "consensus/cluster/catch_up.h"
#include "consensus/cluster/core/core.h"

struct holt__catch_up {
  uint64_t settled_as; /* the id under which this node had the state last; 0: never */
  uint64_t replay_to;
  uint8_t version_on_disk;
  uint64_t founded_id;  /* This process has seen the founding of the cluster with this id; 0: of none. */
  bool has_applied_own; /* It has applied an entry that it proposed, so all later entries are new. */
  bool is_replaying;    /* See holt_cluster_is_replaying. */
  void (*replayed_cb)(void *arg);
  void *replayed_arg;
};

void holt__catch_up_init(struct holt_cluster *c) {
  c->catch_up = holt_alloc(sizeof *c->catch_up);
  c->catch_up->is_replaying = true;
}

void holt__catch_up_free(struct holt_cluster *c) {
  free(c->catch_up);
}

bool holt__catch_up_is_done(const struct holt_cluster *c) {
  return c->raft && c->catch_up->settled_as == c->self;
}

void holt__catch_up_finish(struct holt_cluster *c) {
  if (!c->raft || holt__catch_up_is_done(c) || !holt__cluster_has_served_version(c)) return;
  c->catch_up->settled_as = c->self;
  holt__report_state(c);
}

/* A member with a leader has the state after its first barrier, which freshness.c asks for. */
void holt__catch_up_check(struct holt_cluster *c) {
  if (!c->raft) return;
  if (c->state == STATE_FAILED && c->machine.applied >= c->driver.apply_to) {
    holt__catch_up_finish(c); /* no newer state will come: the present one can be read */
    return;
  }
  if (!c->is_joined || holt__catch_up_is_done(c)) return;
  bool is_alone = c->leader == 0 && holt__quorum_missing_ms(c) >= 2 * c->config.election_ms;
  bool has_applied_own_log = c->machine.applied >= c->driver.apply_to;
  if (is_alone && has_applied_own_log) holt__catch_up_finish(c);
}

void holt__catch_up_resume(struct holt_cluster *c, const struct holt_raft_restore *restore) {
  uint64_t base_index = restore->base->index;
  c->catch_up->replay_to = base_index + restore->count;
  c->current_from = base_index > c->machine.applied ? base_index + 1 : restore->commit;
}

void holt__catch_up_note_committed(struct holt_cluster *c, const struct holt_raft_entry *entries,
                                   size_t count) {
  for (size_t i = 0; i < count; i++) {
    uint8_t version = holt__entry_version(&entries[i]);
    if (version > c->catch_up->version_on_disk) c->catch_up->version_on_disk = version;
  }
}

uint8_t holt__catch_up_version(const struct holt_cluster *c) {
  uint8_t applied = holt_collections_version(c->machine.collections);
  return applied > c->catch_up->version_on_disk ? applied : c->catch_up->version_on_disk;
}

void holt__catch_up_forget_log(struct holt_cluster *c) {
  c->catch_up->replay_to = 0;
  c->current_from = 0;
  c->catch_up->version_on_disk = 0;
}

bool holt__catch_up_is_replay(const struct holt_cluster *c, uint64_t index) {
  return index <= c->catch_up->replay_to || !holt__catch_up_is_done(c);
}

/* --- The replay, which listeners do not get ------------------------------------------------------------ */

bool holt_cluster_is_replaying(const struct holt_cluster *c) {
  return c->catch_up != NULL && c->catch_up->is_replaying;
}

void holt_cluster_on_replayed(struct holt_cluster *c, void (*cb)(void *arg), void *arg) {
  if (c->catch_up == NULL) return;
  c->catch_up->replayed_cb = cb;
  c->catch_up->replayed_arg = arg;
}

void holt__catch_up_end_replay(struct holt_cluster *c) {
  if (!c->catch_up->is_replaying) return;
  c->catch_up->is_replaying = false;
  if (c->catch_up->replayed_cb) c->catch_up->replayed_cb(c->catch_up->replayed_arg);
}

void holt__catch_up_note_founding(struct holt_cluster *c, uint64_t cluster_id) {
  if (!c->raft) c->catch_up->founded_id = cluster_id;
}

void holt__catch_up_note_own_entry(struct holt_cluster *c) {
  c->catch_up->has_applied_own = true;
}

/* A member that gets its state without a leader replays a second time, once it learns that the rest of the
 * log on its disk is committed: its former process may have applied that. */
void holt__catch_up_before_entry(struct holt_cluster *c, uint64_t index) {
  struct holt__catch_up *progress = c->catch_up;
  bool is_new = progress->has_applied_own || progress->founded_id == c->cluster_id;
  if (is_new || !holt__catch_up_is_replay(c, index))
    holt__catch_up_end_replay(c);
  else if (!holt_cluster_is_returning(c))
    progress->is_replaying = true;
}
