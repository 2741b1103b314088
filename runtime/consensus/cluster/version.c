/* version.c - the version that all members support.
 *
 * Versions below HOLT_CLUSTER_SERVED_VERSION are replayed, and never served. Old data has such a version, and
 * each new log begins at version 1.
 *
 * - A leader below the served version proposes it at once. It ignores absent members, since one dead member
 *   must not stop the cluster. A hold that bars this version is void.
 * - Until a member has applied it, the member votes and takes entries. But it is not ready, does not have the
 *   state, and keeps its operations and reads waiting. This is the *gate*. Because of it, no feature needs
 *   to check for a version up to the served one.
 * - A leader of the previous release obeys a hold and waits for absent members, so the gate can stay shut.
 *   The member then says why, and what to do.
 *
 * Later versions are negotiated.
 *
 * - Each hello has the newest version that a node supports.
 * - The leader is linked to all members, and all support a later version than the log has: it proposes that
 *   version. From that entry on, commands and snapshots of it may be written.
 * - The first members of a cluster know each other's versions. For one of them that is not linked, the
 *   version that all of them support counts: a new cluster does not depend on a member that dies at once.
 * - A node that does not support the log's version would compute another state: it is not admitted.
 *   If it is a member already, peers/outdated.c keeps it out.
 *
 * A hold keeps the cluster at its version, so that the previous release can still take over.
 *
 * - That release must be able to read the log, so the hold is not there. Hellos carry it, and each member
 *   that hears it keeps it in its identity. So it outlasts the flag, and the member that had the flag.
 * - A hold names the version that it bars. LIFT asks the leader to propose that version all the same. From
 *   that entry on the hold has no effect, whichever node still tells of it.
 * - A new cluster under a hold agrees on the version of the previous release.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "consensus/cluster/agreed.h"
#include "consensus/cluster/storage/storage.h"

enum { GATE_WARNING_MS = 10000 }; /* An upgrade that goes well keeps the gate shut for less time. */

struct holt__version {
  uint8_t of_founders; /* the version that all founders support, by their hellos; 0: unknown */
  uint64_t index;      /* of the last version that this leader has proposed; 0: none */
  uint8_t proposed;    /* that version */
  uint64_t asked_ms;
  bool is_hold_told;
  uint64_t gated_ms; /* since when the gate keeps this member from serving; 0: it does not */
  struct holt_log_limit gate_warning;
};

static uint8_t agreed(const struct holt_cluster *c) {
  return holt_collections_version(c->machine.collections);
}

void holt__version_init(struct holt_cluster *c) {
  c->version = holt_alloc(sizeof *c->version);
}

void holt__version_free(struct holt_cluster *c) {
  free(c->version);
}

/* --- The hold ------------------------------------------------------------------------------------------ */

/* No member serves below the served version, so a hold cannot keep the cluster there. */
static bool is_void(const struct holt_cluster *c, uint8_t barred) {
  return barred != 0 && barred <= c->config.served_version;
}

uint8_t holt__version_barred(const struct holt_cluster *c) {
  uint8_t barred = c->config.barred_version != 0 ? c->config.barred_version : c->identity.barred_version;
  return is_void(c, barred) ? 0 : barred;
}

uint8_t holt__version_lifted(const struct holt_cluster *c) {
  return c->identity.was_held && agreed(c) == HOLT_COLLECTIONS_VERSION ? HOLT_COLLECTIONS_VERSION : 0;
}

static bool is_held(const struct holt_cluster *c) {
  return holt__version_barred(c) > agreed(c);
}

static void keep_hold(struct holt_cluster *c, uint8_t barred) {
  struct holt_err err;
  if (barred > HOLT_COLLECTIONS_VERSION) return; /* This program keeps the cluster below it anyway. */
  if (is_void(c, barred) || barred <= c->identity.barred_version || barred <= agreed(c)) return;
  c->identity.barred_version = barred;
  if (holt__disk_save_identity(c, &err) != 0) holt_cluster_tell_error(c, HOLT_CLUSTER_DISK_ERROR, &err);
}

static bool is_fellow(const struct holt_cluster *c, const struct holt__neighbour *next) {
  if (next->cluster_id == c->cluster_id) return true; /* Both may still be about to begin it. */
  return c->raft && holt_raft_conf_find(holt_raft_conf(c->raft), next->id) >= 0;
}

/* A joiner has told its hold before it became a member, and its next hello may come after the rise. */
static void keep_all_holds(struct holt_cluster *c) {
  keep_hold(c, holt__version_barred(c));
  if (agreed(c) == HOLT_COLLECTIONS_VERSION) return;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (holt__neighbour_is_ours(c, next) && is_fellow(c, next)) keep_hold(c, next->barred_version);
  }
}

/* A member that has joined after the lift, or has no data directory, hears of the hold from the others. */
static void keep_lift(struct holt_cluster *c) {
  struct holt_err err;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (c->identity.was_held || next->lifted_version != agreed(c) || !is_fellow(c, next)) continue;
    c->identity.was_held = true;
    if (holt__disk_save_identity(c, &err) != 0) holt_cluster_tell_error(c, HOLT_CLUSTER_DISK_ERROR, &err);
  }
}

/* An operator who forgets a hold lacks the new features, so each start says it once. One who sets it
 * too late counts on a downgrade that is impossible. The flag may stay after a lift. */
static void tell_hold(struct holt_cluster *c) {
  if (c->version->is_hold_told || (c->config.barred_version == 0 && !is_held(c))) return;
  if (!holt_cluster_is_ready(c) || !holt_cluster_has_state(c)) return;
  c->version->is_hold_told = true;
  if (is_held(c)) {
    c->identity.was_held = true; /* It is saved with the layout of the new version. */
    holt_log(HOLT_LOG_WARN,
             "%s: the cluster is held at version %u; `holt member lift-hold` completes the upgrade",
             c->node_name, agreed(c));
    return;
  }
  enum holt_log_level level = c->identity.was_held ? HOLT_LOG_INFO : HOLT_LOG_WARN;
  if (is_void(c, c->config.barred_version))
    holt_log(
        level,
        "%s: --hold-version (HOLT_HOLD_VERSION) has no effect: this release has no new version to hold back",
        c->node_name);
  else
    holt_log(level,
             "%s: --hold-version (HOLT_HOLD_VERSION) has no effect: the cluster has version %u already, so a "
             "downgrade needs a backup from before the upgrade",
             c->node_name, agreed(c));
}

static bool knows_void_hold(const struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (is_fellow(c, next) && is_void(c, next->barred_version)) return true;
  }
  return is_void(c, c->config.barred_version) || is_void(c, c->identity.barred_version);
}

/* The operator has set the hold in order to go back, and must learn that this is impossible now. */
static void warn_of_dropped_hold(struct holt_cluster *c) {
  if (c->version->is_hold_told || !knows_void_hold(c)) return;
  uint8_t held = holt__outdated_version_of_log(c);
  bool is_new_cluster = held == 1;
  if (is_new_cluster || held >= c->config.served_version) return;
  c->version->is_hold_told = true;
  c->identity.was_held = true; /* It is saved with the layout of the new version. */
  holt_log(HOLT_LOG_WARN,
           "%s: the hold at version %u is dropped, because this holt serves no version below %u; to go back "
           "to a release without version %u, restore a backup from before the upgrade",
           c->node_name, held, c->config.served_version, c->config.served_version);
}

/* --- The gate ------------------------------------------------------------------------------------------ */

/* Whether the gate is worth a report. It is not while a member still joins or replays its log, or while a
 * new cluster has no leader yet: the old version is then only temporary. */
static bool is_gated(const struct holt_cluster *c) {
  if (holt__cluster_has_served_version(c) || c->state != STATE_MEMBER || !c->is_joined) return false;
  if (c->machine.applied < c->driver.apply_to) return false;
  return agreed(c) > 1 || (c->leader != 0 && holt__cluster_is_current(c));
}

bool holt__version_problem(const struct holt_cluster *c, char *out, size_t cap) {
  if (!is_gated(c)) return false;
  snprintf(out, cap,
           "the cluster has version %u, and this member serves nobody before version %u; upgrade the other "
           "members, or, if members of 0.9.0 hold the version, run `holt member lift-hold` at another member",
           agreed(c), c->config.served_version);
  return true;
}

static void warn_of_gate(struct holt_cluster *c) {
  struct holt__version *version = c->version;
  uint64_t now = holt__cluster_now(c);
  char problem[256];
  if (!holt__version_problem(c, problem, sizeof problem)) {
    version->gated_ms = 0;
    return;
  }
  if (version->gated_ms == 0) version->gated_ms = now;
  if (now < version->gated_ms + GATE_WARNING_MS || !holt_log_limit_admits(&version->gate_warning, now))
    return;
  holt_log(HOLT_LOG_WARN, "%s: %s", c->node_name, problem);
}

/* --- What the members support -------------------------------------------------------------------------- */

void holt__version_reset(struct holt_cluster *c) {
  c->version->of_founders = HOLT_COLLECTIONS_VERSION;
}

void holt__version_note(struct holt_cluster *c, const struct holt__neighbour *next) {
  if (next->version < c->version->of_founders) c->version->of_founders = next->version;
  if (is_fellow(c, next)) keep_hold(c, next->barred_version);
}

/* What a member that is not linked is known to support; 0: nothing. */
static uint8_t version_of_absent(const struct holt_cluster *c, uint64_t id) {
  const struct holt__pledge *pledge = &c->identity.pledge;
  if (agreed(c) > 1) return 0; /* During a hold a founder may go back to the previous release. */
  for (uint32_t i = 0; pledge->set == c->cluster_id && i < pledge->conf.count; i++)
    if (pledge->conf.members[i].id == id) return c->version->of_founders;
  return 0;
}

struct support {
  uint8_t version; /* that all members support */
  uint64_t oldest; /* a member that is not known to support a later one; 0: none */
};

static struct support known_by_all(struct holt_cluster *c) {
  struct support all = {.version = HOLT_COLLECTIONS_VERSION};
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  for (uint32_t i = 0; i < conf->count; i++) {
    if (conf->members[i].id == c->self) continue;
    const struct holt__neighbour *member = holt__neighbour_by_id(c, conf->members[i].id);
    uint8_t supported = member ? member->version : version_of_absent(c, conf->members[i].id);
    if (supported < all.version) all = (struct support){supported, conf->members[i].id};
  }
  return all;
}

/* The version to which the cluster rises by itself. */
static uint8_t goal(struct holt_cluster *c) {
  uint8_t version = known_by_all(c).version;
  if (is_held(c)) {
    uint8_t held = agreed(c) > 1 ? agreed(c) : (uint8_t)(holt__version_barred(c) - 1);
    if (held < version) version = held;
  }
  return version > c->config.served_version ? version : c->config.served_version;
}

/* --- Rising -------------------------------------------------------------------------------------------- */

static void propose(struct holt_cluster *c, uint8_t version) {
  uint64_t now = holt__cluster_now(c);
  if (version <= holt__catch_up_version(c)) return;
  if (c->version->asked_ms != 0 && now < c->version->asked_ms + holt__cluster_repeat_ms(c)) return;
  if (!holt__cluster_has_served_version(c)) warn_of_dropped_hold(c);
  c->version->asked_ms = now;
  c->version->proposed = version;
  uint8_t data[10] = {HOLT__ENTRY_VERSION, version};
  holt_put_u64(data + 2, holt__quota_of_voters(c));
  c->version->index = holt__cluster_propose(c, data, sizeof data);
}

static bool leads(const struct holt_cluster *c) {
  return c->raft && c->state == STATE_MEMBER && holt_cluster_is_leader(c);
}

static void rise(struct holt_cluster *c) {
  if (agreed(c) == HOLT_COLLECTIONS_VERSION) return;
  if (is_held(c) && c->machine.applied_term != c->term) return; /* The log may have the held version yet. */
  propose(c, goal(c));
}

/* All reads and writes wait for the served version, so a new leader proposes it before its next tick. */
void holt__version_turn(struct holt_cluster *c) {
  if (holt__cluster_has_served_version(c) || !leads(c)) return;
  keep_all_holds(c);
  rise(c);
}

void holt__version_tick(struct holt_cluster *c) {
  if (c->identity.barred_version <= agreed(c)) c->identity.barred_version = 0; /* It was lifted. */
  keep_all_holds(c);
  if (agreed(c) == HOLT_COLLECTIONS_VERSION) keep_lift(c);
  tell_hold(c);
  warn_of_gate(c);
  if (leads(c))
    rise(c);
  else
    c->version->index = 0;
}

static void lift(struct holt_cluster *c) {
  if (leads(c) && known_by_all(c).version == HOLT_COLLECTIONS_VERSION) propose(c, HOLT_COLLECTIONS_VERSION);
}

void holt__version_on_lift(struct holt_cluster *c, struct holt_reader *in) {
  uint64_t cluster_id = holt_read_u64(in);
  if (!in->failed && cluster_id == c->cluster_id) lift(c);
}

int holt_cluster_lift_hold(struct holt_cluster *c, struct holt_err *err) {
  if (!c->raft || !holt_cluster_has_state(c))
    return holt_err_set(err, HOLT_EAGAIN, "this node does not have the cluster's state yet");
  if (agreed(c) == HOLT_COLLECTIONS_VERSION) return 0;
  if (holt__rights_check_own(c, err) != 0) return HOLT_EDENIED;
  struct support all = known_by_all(c);
  if (all.oldest != 0 && holt__neighbour_by_id(c, all.oldest))
    return holt_err_set(err, HOLT_EVERSION, "member '%s' runs an older holt; update it first",
                        holt_cluster_member_name(c, all.oldest));
  if (all.oldest != 0)
    return holt_err_set(err, HOLT_EVERSION,
                        "member '%s' is not connected, and may run an older holt; start or remove it first",
                        holt_cluster_member_name(c, all.oldest));
  struct holt__neighbour *leader = holt__neighbour_by_id(c, c->leader);
  if (leader)
    holt__neighbour_post_id(leader, HOLT__LIFT, c->cluster_id);
  else
    lift(c);
  return 0;
}

/* --- Looking ------------------------------------------------------------------------------------------- */

bool holt__version_is_rising(const struct holt_cluster *c) {
  return c->machine.applied < c->version->index;
}

uint8_t holt__version_coming(const struct holt_cluster *c) {
  return holt__version_is_rising(c) ? c->version->proposed : agreed(c);
}

bool holt__version_is_settled(struct holt_cluster *c) {
  return agreed(c) >= goal(c);
}

void holt__version_status(struct holt_cluster *c, struct holt_cluster_status *out) {
  if (!holt_cluster_has_state(c) && !is_gated(c)) return;
  out->version = agreed(c);
  out->is_version_held = is_held(c);
  for (uint32_t i = 0; i < out->member_count; i++) {
    struct holt_cluster_member *member = &out->members[i];
    const struct holt__neighbour *next = holt__neighbour_by_id(c, member->id);
    if (member->is_self)
      member->holds_version = out->is_version_held;
    else if (next)
      member->holds_version = next->barred_version > out->version;
    if (next && next->version < HOLT_COLLECTIONS_VERSION) member->older_version = next->version;
  }
}

int holt__version_check_joiner(struct holt_cluster *c, const struct holt__neighbour *joiner,
                               struct holt_err *err) {
  uint8_t version = agreed(c);
  /* An entry of this leader, or perhaps of its predecessor, is not applied yet. */
  bool is_rising = holt__version_is_rising(c) || !holt__cluster_is_current(c);
  if (joiner && joiner->version >= HOLT_COLLECTIONS_VERSION) return 0;
  if (!joiner || is_rising || !holt__cluster_has_served_version(c)) return HOLT_EBUSY;
  if (joiner->version >= version) return 0;
  return holt_err_set(
      err, HOLT_EVERSION,
      "the cluster uses version %u of shared objects, node '%s' knows version %u; update its holt", version,
      joiner->name, joiner->version);
}

int holt__version_knows(struct holt_cluster *c, uint8_t version, struct holt_err *err) {
  if (version <= c->config.served_version || version <= agreed(c)) return 0;
  if (!c->raft) return holt_err_set(err, HOLT_EAGAIN, "this node is in no cluster yet");
  if (!holt_cluster_has_state(c)) /* the log that it has not applied may hold the agreement */
    return holt_err_set(err, HOLT_EAGAIN, "this node does not have the cluster's state yet");
  if (goal(c) >= version) return holt_err_set(err, HOLT_EAGAIN, "the members are about to agree on it");
  if (is_held(c))
    return holt_err_set(err, HOLT_EVERSION,
                        "it needs version %u, and --hold-version holds the cluster at version %u; "
                        "`holt member lift-hold` lifts the hold, and ends the way back",
                        version, agreed(c));
  const struct holt__neighbour *oldest = holt__neighbour_by_id(c, known_by_all(c).oldest);
  if (!oldest)
    return holt_err_set(err, HOLT_EVERSION,
                        "not all members are there to tell whether they know it; start them");
  return holt_err_set(err, HOLT_EVERSION,
                      "member '%s' runs an older holt that does not know it; update that member",
                      oldest->name);
}
