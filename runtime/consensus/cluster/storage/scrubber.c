/* scrubber.c - this member's part of a scrub: no file keeps what was deleted before the entry SCRUB.
 *
 * - Once the log on disk knows that entry as committed, it begins a new segment. Only older segments can hold
 *   earlier entries, or entries that a leader has overwritten.
 * - A snapshot replaces all entries of the older segments, and the log drops those.
 * - Older snapshots are removed, and so are the logs and snapshots of this node's former ids.
 * - A deleted `identity` is written again, so a scrub repairs what file_check.c reports.
 * - The file `scrubbed` notes the result: the ids of cluster and member, and the entry's index, each u64.
 * - The process ends before that, or the file is lost: the scrub begins again at the next start.
 * - A step fails, as on a full disk: it is tried again once a second.
 * - The node takes a new id: it may get old entries from the leader, so it scrubs its new log. The files of
 *   its former id were scrubbed before, and stay. */
#include <stdlib.h>

#include "base/log.h"
#include "consensus/cluster/storage/storage_impl.h"

enum { RETRY_MS = 1000, NOTE_BYTES = 24 };

static const char *const NOTE = "scrubbed";

/*   IDLE ---> COMMITTING ---> ROTATING ---> COMPACTING ---> SWEEPING ---> IDLE
 *
 * A new id leads from any phase to IDLE. */
enum phase { IDLE, COMMITTING, ROTATING, COMPACTING, SWEEPING };

struct scrub {
  uint64_t cluster_id, member_id, index;
};

struct holt__scrubber {
  enum phase phase;
  struct scrub done, goal;
  uint64_t clean_segment;    /* This segment and all later ones were begun after the goal was committed. */
  uint64_t retry_ms;         /* The step of this phase is not repeated before this time. */
  struct holt__sweep *sweep; /* NULL: none is under way. */
  bool has_warned;
};

static void move(struct holt_cluster *c, enum phase to) {
  static const char *const NAMES[] = {"idle", "committing", "rotating", "compacting", "sweeping"};
  struct holt__scrubber *s = c->scrubber;
  HOLT_ASSERT(to == IDLE || to == s->phase + 1);
  HOLT_ASSERT(s->sweep == NULL);
  holt_log(HOLT_LOG_TRACE, "%s: scrub: %s -> %s", c->node_name, NAMES[s->phase], NAMES[to]);
  s->phase = to;
  s->retry_ms = 0;
}

static bool is_ours(const struct holt_cluster *c, struct scrub scrub) {
  return scrub.cluster_id == c->cluster_id && scrub.member_id == c->self;
}

static bool take_try(struct holt_cluster *c) {
  uint64_t now = holt__cluster_now(c);
  if (now < c->scrubber->retry_ms) return false;
  c->scrubber->retry_ms = now + RETRY_MS;
  return true;
}

/* --- The phases ---------------------------------------------------------------------------------------- */

static void begin(struct holt_cluster *c) {
  struct holt__scrubber *s = c->scrubber;
  if (holt__scrubber_done(c) >= c->machine.scrub_index || !holt_cluster_has_state(c)) return;
  s->goal = (struct scrub){c->cluster_id, c->self, c->machine.scrub_index};
  s->has_warned = false;
  move(c, COMMITTING);
}

static void await_commit(struct holt_cluster *c, struct holt_store *store) {
  struct holt__scrubber *s = c->scrubber;
  if (holt_store_state(store)->commit < s->goal.index) return;
  s->clean_segment = holt_store_segments(store, 0).newest + 1;
  move(c, ROTATING);
}

static void rotate(struct holt_cluster *c, struct holt_store *store) {
  if (holt_store_segments(store, 0).newest >= c->scrubber->clean_segment)
    move(c, COMPACTING);
  else if (take_try(c))
    holt_store_rotate(store);
}

/* Whether a snapshot of this index has the scrub, and needs none of the older segments. */
static bool suffices(const struct holt__scrubber *s, const struct holt_store *store, uint64_t index) {
  return index >= s->goal.index && holt_store_segments(store, index).needed >= s->clean_segment;
}

static void compact(struct holt_cluster *c, struct holt_store *store) {
  struct holt__scrubber *s = c->scrubber;
  uint64_t durable = holt_store_state(store)->snapshot.index;
  if (!suffices(s, store, durable)) {
    bool is_needed = !suffices(s, store, holt_raft_newest_snapshot(c->raft)->index);
    if (is_needed && suffices(s, store, c->driver.applied) && take_try(c))
      holt_raft_driver_snapshot(&c->driver);
  } else if (holt_store_segments(store, 0).oldest >= s->clean_segment) {
    move(c, SWEEPING);
  } else if (take_try(c)) {
    (void)holt_store_drop(store, durable);
  }
}

static void warn(struct holt_cluster *c, int status) {
  if (c->scrubber->has_warned) return;
  c->scrubber->has_warned = true;
  holt_log(HOLT_LOG_WARN, "%s: the scrub could not remove old logs and snapshots (%s), and keeps trying",
           holt_dir_path(c->dir), holt_err_text(status));
}

static void on_swept(struct holt_cluster *c, int status) {
  struct holt__scrubber *s = c->scrubber;
  s->sweep = NULL;
  if (status == HOLT_EAGAIN) {
    s->retry_ms = 0;
  } else if (status != 0) {
    warn(c, status);
  } else {
    s->done = s->goal;
    move(c, IDLE);
    holt_log(HOLT_LOG_INFO, "%s: scrub done: its data directory has no deleted data any more", c->node_name);
    holt_cluster_tell(c, HOLT_CLUSTER_STATUS, "", "", 0);
  }
}

static void sweep(struct holt_cluster *c, struct holt_store *store) {
  struct holt__scrubber *s = c->scrubber;
  if (s->sweep || !holt_dir_is_idle(c->dir) || !take_try(c)) return;
  uint8_t note[NOTE_BYTES];
  holt_put_u64(note, s->goal.cluster_id);
  holt_put_u64(note + 8, s->goal.member_id);
  holt_put_u64(note + 16, s->goal.index);
  bool are_former_clean = s->done.cluster_id == s->goal.cluster_id && s->done.index >= s->goal.index;
  struct holt__sweep_plan plan = {.snapshot_index = holt_store_state(store)->snapshot.index,
                                  .removes_former = !are_former_clean,
                                  .note_name = NOTE,
                                  .note = holt_buf(note, sizeof note)};
  int rc = holt__file_check_lacks_identity(c) ? holt__disk_save_identity(c, NULL) : 0;
  if (rc == 0) rc = holt__sweep_start(c, &plan, &s->sweep, on_swept);
  if (rc != 0) warn(c, rc);
}

static void abandon(struct holt_cluster *c) {
  struct holt__scrubber *s = c->scrubber;
  if (s->sweep) holt__sweep_forget(s->sweep);
  s->sweep = NULL;
  if (s->phase != IDLE) move(c, IDLE);
}

void holt__scrubber_tick(struct holt_cluster *c) {
  struct holt__scrubber *s = c->scrubber;
  if (!is_ours(c, s->goal)) abandon(c);
  struct holt_store *store = holt__disk_store(c);
  if (!store || !c->raft || c->state != STATE_MEMBER) return;
  if (s->phase == IDLE) begin(c);
  if (s->phase == COMMITTING) await_commit(c, store);
  if (s->phase == ROTATING) rotate(c, store);
  if (s->phase == COMPACTING) compact(c, store);
  if (s->phase == SWEEPING) sweep(c, store);
}

uint64_t holt__scrubber_done(const struct holt_cluster *c) {
  if (!c->dir) return c->machine.scrub_index;
  return is_ours(c, c->scrubber->done) ? c->scrubber->done.index : 0;
}

/* --- Life ---------------------------------------------------------------------------------------------- */

void holt__scrubber_init(struct holt_cluster *c) {
  c->scrubber = holt_alloc(sizeof *c->scrubber);
}

void holt__scrubber_open(struct holt_cluster *c) {
  struct holt_writer note = {0};
  struct holt_err err;
  if (holt_dir_read(c->dir, NOTE, NOTE_BYTES, &note, &err) == 0 && note.len == NOTE_BYTES)
    c->scrubber->done =
        (struct scrub){holt_get_u64(note.data), holt_get_u64(note.data + 8), holt_get_u64(note.data + 16)};
  holt_writer_free(&note);
}

void holt__scrubber_close(struct holt_cluster *c) {
  abandon(c);
}

void holt__scrubber_free(struct holt_cluster *c) {
  HOLT_ASSERT(c->scrubber->sweep == NULL);
  free(c->scrubber);
}
