/* version.c - the version that all members support.
 *
 * - Each hello has the newest version that a node supports; without that field it is version 1.
 * - The leader is linked to all members, and all support a later version than the log has: it proposes that
 *   version. From that entry on, commands and snapshots of it may be written.
 * - The first members of a cluster know each other's versions. For one of them that is not linked, the
 * version that all of them support counts: a new cluster does not depend on a member that dies at once.
 * - A node that does not support the log's version would compute another state: it is not admitted.
 */
#include <stdlib.h>

#include "cluster/agreed.h"

struct holt__version {
  uint8_t of_founders; /* the version that all founders support, by their hellos; 0: unknown */
  uint64_t index;      /* of the last version that this leader has proposed; 0: none */
  uint64_t asked_ms;
};

void holt__version_init(struct holt_cluster *c) {
  c->version = holt_alloc(sizeof *c->version);
}

void holt__version_free(struct holt_cluster *c) {
  free(c->version);
}

void holt__version_reset(struct holt_cluster *c) {
  c->version->of_founders = HOLT_COLLECTIONS_VERSION;
}

void holt__version_note(struct holt_cluster *c, const struct holt__neighbour *next) {
  if (next->version < c->version->of_founders) c->version->of_founders = next->version;
}

/* What a member that is not linked is known to support; 0: nothing. */
static uint8_t version_of_absent(const struct holt_cluster *c, uint64_t id) {
  const struct holt__pledge *pledge = &c->identity.pledge;
  for (uint32_t i = 0; pledge->set == c->cluster_id && i < pledge->conf.count; i++)
    if (pledge->conf.members[i].id == id) return c->version->of_founders;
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
    const struct holt__neighbour *member = holt__neighbour_by_id(c, conf->members[i].id);
    uint8_t supported = member ? member->version : version_of_absent(c, conf->members[i].id);
    if (supported >= version) continue;
    version = supported;
    *oldest = member;
  }
  return version;
}

static void raise(struct holt_cluster *c) {
  const struct holt__neighbour *oldest;
  uint64_t now = holt__cluster_now(c);
  if (holt_collections_version(c->machine.collections) == HOLT_COLLECTIONS_VERSION) return;
  if (c->version->asked_ms != 0 && now < c->version->asked_ms + holt__cluster_repeat_ms(c)) return;
  uint8_t version = known_by_all(c, &oldest);
  if (version <= holt_collections_version(c->machine.collections)) return;
  c->version->asked_ms = now;
  uint8_t data[10] = {HOLT__ENTRY_VERSION, version};
  holt_put_u64(data + 2, holt__quota_of_voters(c));
  c->version->index = holt__cluster_propose(c, data, version >= 3 ? sizeof data : 2);
}

void holt__version_tick(struct holt_cluster *c) {
  if (!c->raft || c->state != STATE_MEMBER || !holt_cluster_is_leader(c)) {
    c->version->index = 0;
    return;
  }
  raise(c);
}

bool holt__version_is_rising(const struct holt_cluster *c) {
  return c->machine.applied < c->version->index;
}

bool holt__version_is_settled(struct holt_cluster *c) {
  const struct holt__neighbour *oldest;
  return holt_collections_version(c->machine.collections) >= known_by_all(c, &oldest);
}

int holt__version_check_joiner(struct holt_cluster *c, const struct holt__neighbour *joiner,
                               struct holt_err *err) {
  uint8_t version = holt_collections_version(c->machine.collections);
  /* An entry of this leader, or perhaps of its predecessor, is not applied yet. */
  bool is_rising = holt__version_is_rising(c) || c->machine.applied_term != c->term;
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
