/* snapshot.c - snapshots: taken and taken in, so that no turn of the loop does more than a slice of the work.
 *
 * - To take one, the state is frozen in an instant and written to a file, a block a turn. What is written is
 *   dropped. The core is told once the file is durable. Without a directory the core is only told.
 * - Pieces from the leader are read in as they come. After the last one the machine that they make is frozen
 *   and written to a file in the same way; then it takes the place of ours, on a later turn.
 * - What was replaced is freed a piece a turn (deferred_free.c); pieces for others are written out of what
 *   is frozen as they are asked for (source.c). So no snapshot is ever in memory as bytes. */
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "consensus/cluster/storage/storage_impl.h"

/* The steps of a snapshot from the leader. Any step can fail or be discarded, which leads to IDLE.
 *
 *   IDLE ---> RECEIVING ---> RECEIVED ---> WRITING ---> WRITTEN ---> IDLE
 *                               |                                     ^
 *                               +-------- without a data folder ------+
 */
enum phase { IDLE, RECEIVING, RECEIVED, WRITING, WRITTEN };

/* The machine that a received snapshot makes, before it takes the place of ours. */
struct made {
  bool is_there;
  struct holt__machine machine;
  struct holt__freeze freeze;
};

struct holt__snapshots {
  struct holt_raft_snapshot freezing; /* the snapshot that is being taken; index 0: none */

  enum phase phase;
  struct holt_raft_snapshot thawing; /* the snapshot that is being received */
  struct holt__thaw thaw;
  int thaw_code; /* what was wrong with its pieces or its file */
  struct made made;
  holt__installed_cb installed_cb;

  bool is_untidy; /* a cleared object has left something to free */
};

static void move(struct holt_cluster *c, enum phase to) {
  static const char *const NAMES[] = {"idle", "receiving", "received", "writing", "written"};
  struct holt__snapshots *s = c->snapshots;
  if (to == s->phase) return;
  HOLT_ASSERT(to == IDLE || to == s->phase + 1);
  HOLT_ASSERT(s->made.is_there == (to >= WRITING));
  holt_log(HOLT_LOG_TRACE, "%s: snapshot: %s -> %s", c->node_name, NAMES[s->phase], NAMES[to]);
  s->phase = to;
}

static void on_written(struct holt_cluster *c, int status);

/* One file at a time, and none before the log names the last one: the one before that goes with the next. */
static bool may_write_file(const struct holt_cluster *c) {
  return !c->dir || (!holt__snapshot_file_is_writing(c) && holt__disk_names_snapshot(c));
}

/* --- Taking -------------------------------------------------------------------------------------------- */

int holt__snapshot_take(void *arg, const struct holt_raft_snapshot *snapshot) {
  struct holt_cluster *c = arg;
  struct holt__snapshots *s = c->snapshots;
  if (s->freezing.index != 0 || s->phase >= RECEIVED || !may_write_file(c)) return HOLT_EBUSY;
  s->freezing = *snapshot;
  if (c->dir) {
    struct holt__freeze freeze;
    holt__machine_freeze(&c->machine, &freeze);
    s->freezing.size_bytes = holt__freeze_size(&freeze);
    holt__snapshot_file_begin(c, &s->freezing, &freeze, on_written);
  } else {
    s->freezing.size_bytes = holt_collections_bytes(c->machine.collections);
  }
  holt_cluster_stir(c);
  return 0;
}

/* It is whole and, with a directory, durable; or `code` says why not. */
static void freeze_done(struct holt_cluster *c, int code) {
  struct holt__snapshots *s = c->snapshots;
  struct holt_raft_snapshot meta = s->freezing;
  s->freezing.index = 0;
  holt_raft_driver_snapshot_taken(&c->driver, code, meta.size_bytes, holt__cluster_now(c));
  if (code == 0) holt_cluster_tell(c, HOLT_CLUSTER_SNAPSHOT, "", "", meta.index);
}

/* --- Receiving ----------------------------------------------------------------------------------------- */

static void abandon_thaw(struct holt_cluster *c) {
  struct holt_collections *made = holt__thaw_close(&c->snapshots->thaw);
  if (made) holt__defer_collections(c, made);
}

int holt__snapshot_part(void *arg, const struct holt_raft_part *part) {
  struct holt_cluster *c = arg;
  struct holt__snapshots *s = c->snapshots;
  if (part->offset == 0) {
    abandon_thaw(c);
    holt__thaw_init(&s->thaw);
    s->thawing = *part->snapshot;
    s->thaw_code = 0;
    move(c, RECEIVING);
  }
  if (s->phase != RECEIVING) return HOLT_EPROTOCOL;
  if (s->thaw_code == 0) s->thaw_code = holt__thaw_feed(&s->thaw, holt_buf(part->data, part->len));
  if (part->is_last) {
    move(c, RECEIVED);
    holt_cluster_stir(c);
  }
  return 0;
}

void holt__snapshot_adopt(struct holt_cluster *c, const struct holt_raft_snapshot *meta,
                          struct holt__machine *machine) {
  uint64_t applied = c->machine.applied;
  holt__machine_stand(machine, meta);
  holt__defer_machine(c, &c->machine);
  c->machine = *machine;
  holt_collections_on_change(c->machine.collections, holt__notify_change, c);
  if (c->proxy) c->proxy->on_snapshot(c->proxy_arg, applied);
}

static void drop_made(struct holt_cluster *c) {
  struct holt__snapshots *s = c->snapshots;
  if (!s->made.is_there) return;
  holt__defer_machine(c, &s->made.machine);
  holt__defer_freeze(c, &s->made.freeze);
  memset(&s->made, 0, sizeof s->made);
}

/* What was received is durable, or `code` says why not. */
static void thaw_done(struct holt_cluster *c, int code) {
  struct holt__snapshots *s = c->snapshots;
  struct holt_raft_snapshot meta = s->thawing;
  if (code == 0) {
    holt__snapshot_adopt(c, &meta, &s->made.machine);
    holt__defer_freeze(c, &s->made.freeze);
    memset(&s->made, 0, sizeof s->made);
  } else {
    drop_made(c);
  }
  move(c, IDLE);
  holt_raft_driver_snapshot_stored(&c->driver, code, holt__cluster_now(c));
  if (code != 0) return;
  s->installed_cb(c);
  holt_cluster_tell(c, HOLT_CLUSTER_SNAPSHOT, "", "", meta.index);
}

/* The pieces are in: a machine of them, proven by the state's hash. Its own snapshot has the same bytes. */
static int make(struct holt_cluster *c) {
  struct holt__snapshots *s = c->snapshots;
  int code = s->thaw_code == 0 ? holt__thaw_finish(&s->thaw, &s->made.machine) : s->thaw_code;
  abandon_thaw(c);
  if (code != 0) return code;
  s->made.is_there = true;
  holt__machine_freeze(&s->made.machine, &s->made.freeze);
  return holt__freeze_size(&s->made.freeze) == s->thawing.size_bytes ? 0 : HOLT_EPROTOCOL;
}

/* A snapshot that is being taken here is older than the one received: it makes room, if it still can. */
static void give_way(struct holt_cluster *c) {
  if (c->snapshots->freezing.index != 0 && (!c->dir || holt__snapshot_file_cancel(c)))
    freeze_done(c, HOLT_ECANCELED);
}

static void thaw_finish(struct holt_cluster *c) {
  struct holt__snapshots *s = c->snapshots;
  if (holt_env_is_held(c->env)) return; /* A script may be reading the state. */
  if (s->phase == WRITTEN) {
    thaw_done(c, s->thaw_code);
    return;
  }
  if (s->phase != RECEIVED) return;
  give_way(c);
  if (s->freezing.index != 0 || !may_write_file(c)) return;
  int code = make(c);
  if (code != 0 || !c->dir) {
    thaw_done(c, code);
    return;
  }
  move(c, WRITING);
  holt__snapshot_file_begin(c, &c->snapshots->thawing, &c->snapshots->made.freeze, on_written);
}

static void on_written(struct holt_cluster *c, int status) {
  if (!c->raft) return;
  if (c->snapshots->phase == WRITING) { /* it takes its place on a later turn */
    move(c, WRITTEN);
    c->snapshots->thaw_code = status;
  } else {
    freeze_done(c, status);
  }
  holt__cluster_after(c);
  holt_cluster_stir(c);
}

/* --- Work ---------------------------------------------------------------------------------------------- */

void holt__snapshot_turn(struct holt_cluster *c) {
  if (c->dir)
    holt__snapshot_file_turn(c);
  else if (c->snapshots->freezing.index != 0)
    freeze_done(c, 0);
  thaw_finish(c);
  holt__source_turn(c);
  c->snapshots->is_untidy = holt_collections_tidy(c->machine.collections);
}

bool holt__snapshot_has_work(struct holt_cluster *c) {
  struct holt__snapshots *s = c->snapshots;
  if (s->is_untidy || (c->dir ? holt__snapshot_file_has_work(c) : s->freezing.index != 0)) return true;
  if (s->phase == RECEIVED && may_write_file(c)) return true;
  return s->phase == WRITTEN || holt__source_has_work(c);
}

void holt__snapshot_discard(struct holt_cluster *c) {
  if (c->dir) holt__snapshot_file_forget(c);
  c->snapshots->freezing.index = 0;
  abandon_thaw(c);
  drop_made(c);
  move(c, IDLE);
  holt__source_release(c);
}

void holt__snapshots_init(struct holt_cluster *c, holt__installed_cb installed_cb) {
  c->snapshots = holt_alloc(sizeof *c->snapshots);
  c->snapshots->installed_cb = installed_cb;
}

void holt__snapshots_free(struct holt_cluster *c) {
  holt__snapshot_discard(c);
  free(c->snapshots);
}
