/* version.c - the version that all members support, and the clock of the shared objects.
 *
 * - Each hello has the newest version that a node supports; without that field it is version 1.
 * - The leader is linked to all members, and all support a later version than the log has: it proposes that
 *   version. From that entry on, commands and snapshots of it may be written.
 * - The first members of a cluster know each other's versions. For one of them that is not linked, the
 * version that all of them support counts: a new cluster does not depend on a member that dies at once.
 * - A node that does not support the log's version would compute another state: it is not admitted.
 * - An object has a deadline that is due: the leader proposes an entry, whose time stamp lets it expire; at
 *   most ten a second, but the next one at once while due deadlines are left.
 * - The next leader continues from the last time stamp in its log. So while there are later deadlines, an
 *   entry records the time every ten seconds: a change of leaders delays them by no more than that.
 * - A leader that hands over or closes records the time first, so an orderly change costs only its election.
 */
#include "cluster/cluster_impl.h"

enum { CLOCK_EVERY_MS = 100, CLOCK_NOTED_MS = 10000 };

void holt__version_note(struct holt_cluster *c, const struct holt__neighbour *next) {
  if (next->version < c->founders_version) c->founders_version = next->version;
}

/* What a member that is not linked is known to support; 0: nothing. */
static uint8_t version_of_absent(const struct holt_cluster *c, uint64_t id) {
  for (uint32_t i = 0; c->pledge.set == c->cluster_id && i < c->pledge.conf.count; i++)
    if (c->pledge.conf.members[i].id == id) return c->founders_version;
  return 0;
}

/* The version that all members support. `oldest` becomes a member that supports no later one, or NULL: a
 * member is not linked, so its version is unknown. */
static uint8_t known_by_all(struct holt_cluster *c, const struct holt__neighbour **oldest) {
  uint8_t version = HOLT_COLLECTIONS_VERSION;
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  *oldest = NULL;
  for (uint32_t i = 0; i < conf->count; i++) {
    if (conf->members[i].id == c->self) continue;
    const struct holt__neighbour *member = holt__form_by_id(c, conf->members[i].id);
    uint8_t supported = member ? member->version : version_of_absent(c, conf->members[i].id);
    if (supported >= version) continue;
    version = supported;
    *oldest = member;
  }
  return version;
}

uint64_t holt__cluster_propose_own(struct holt_cluster *c, const uint8_t *data, uint32_t len) {
  struct holt_raft_entry entry = {.type = HOLT_RAFT_COMMAND, .data = data, .len = len};
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_PROPOSE, .entries = &entry, .count = 1};
  struct holt_raft_status status;
  holt__cluster_step(c, &event);
  holt_raft_status(c->raft, &status);
  return status.last;
}

static void raise(struct holt_cluster *c) {
  const struct holt__neighbour *oldest;
  uint64_t now = holt__cluster_now(c);
  if (holt_collections_version(c->machine.collections) == HOLT_COLLECTIONS_VERSION) return;
  if (c->version_asked_ms != 0 && now < c->version_asked_ms + holt__cluster_repeat_ms(c)) return;
  uint8_t version = known_by_all(c, &oldest);
  if (version <= holt_collections_version(c->machine.collections)) return;
  c->version_asked_ms = now;
  uint8_t data[10] = {HOLT__ENTRY_VERSION, version};
  holt_put_u64(data + 2, holt__quota_of_voters(c));
  c->version_index = holt__cluster_propose_own(c, data, version >= 3 ? sizeof data : 2);
}

static void pass_time(struct holt_cluster *c) {
  uint64_t now = holt__cluster_now(c), due_ms = holt_collections_due_ms(c->machine.collections);
  uint64_t stamp_ms = holt_raft_stamp_ms(c->raft, now);
  uint64_t noted_ms = holt_collections_now_ms(c->machine.collections);
  if (due_ms == UINT64_MAX || (due_ms > stamp_ms && stamp_ms < noted_ms + CLOCK_NOTED_MS)) return;
  bool is_behind = due_ms <= noted_ms; /* the last entry left due deadlines */
  if (!is_behind && now < c->clock_told_ms + CLOCK_EVERY_MS) return;
  if (c->machine.applied < c->clock_index) return; /* the last entry is not applied yet */
  c->clock_told_ms = now;
  c->clock_index = holt__cluster_propose_own(c, (const uint8_t[]){HOLT__ENTRY_CLOCK}, 1);
}

void holt__version_note_time(struct holt_cluster *c) {
  if (!c->raft || c->state != STATE_MEMBER || !holt_cluster_is_leader(c)) return;
  if (holt_collections_due_ms(c->machine.collections) == UINT64_MAX) return;
  struct holt_raft_status status;
  uint64_t now = holt__cluster_now(c);
  holt_raft_status(c->raft, &status);
  if (status.is_transferring || (c->clock_index != 0 && now < c->clock_told_ms + CLOCK_EVERY_MS)) return;
  c->clock_told_ms = now;
  c->clock_index = holt__cluster_propose_own(c, (const uint8_t[]){HOLT__ENTRY_CLOCK}, 1);
}

void holt__version_tick(struct holt_cluster *c) {
  if (!c->raft || c->state != STATE_MEMBER || !holt_cluster_is_leader(c)) {
    c->clock_index = c->version_index = 0;
    return;
  }
  raise(c);
  pass_time(c);
}

void holt__version_turn(struct holt_cluster *c) {
  if (!c->raft || c->state != STATE_MEMBER) return;
  if (holt_collections_due_ms(c->machine.collections) > holt_collections_now_ms(c->machine.collections))
    return;
  if (holt_cluster_is_leader(c)) pass_time(c);
}

bool holt__version_is_settled(struct holt_cluster *c) {
  const struct holt__neighbour *oldest;
  return holt_collections_version(c->machine.collections) >= known_by_all(c, &oldest);
}

int holt__version_check_joiner(struct holt_cluster *c, const struct holt__neighbour *joiner,
                               struct holt_err *err) {
  uint8_t version = holt_collections_version(c->machine.collections);
  /* An entry of this leader, or perhaps of its predecessor, is not applied yet. */
  bool is_rising = c->machine.applied < c->version_index || c->machine.applied_term != c->term;
  if (joiner && joiner->version >= HOLT_COLLECTIONS_VERSION) return 0;
  if (is_rising || (!joiner && version > 1)) return HOLT_EBUSY;
  if (!joiner || joiner->version >= version) return 0;
  return holt_err_set(
      err, HOLT_EVERSION,
      "the cluster uses version %u of shared objects, node '%s' knows version %u; update its holt", version,
      joiner->name, joiner->version);
}

int holt__version_knows(struct holt_cluster *c, uint8_t version, struct holt_err *err) {
  if (holt_collections_version(c->machine.collections) >= version) return 0;
  if (!c->raft) return holt_err_set(err, HOLT_EAGAIN, "this node is in no cluster yet");
  if (!holt_cluster_has_state(c)) /* the log that it has not applied may hold the agreement */
    return holt_err_set(err, HOLT_EAGAIN, "this node does not have the cluster's state yet");
  const struct holt__neighbour *oldest;
  if (known_by_all(c, &oldest) >= version)
    return holt_err_set(err, HOLT_EAGAIN, "the members are about to agree on it");
  if (!oldest)
    return holt_err_set(err, HOLT_EVERSION,
                        "not all members are there to tell whether they know it; start them");
  return holt_err_set(err, HOLT_EVERSION,
                      "member '%s' runs an older holt that does not know it; update that member",
                      oldest->name);
}
