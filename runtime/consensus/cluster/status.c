/* status.c - the cluster and its members, as this node sees them. */
#include <stdio.h>
#include <string.h>

#include "consensus/cluster/agreed.h"
#include "consensus/cluster/checkup.h"
#include "consensus/cluster/drive.h"
#include "consensus/cluster/membership/membership.h"
#include "consensus/cluster/requests/requests.h"
#include "consensus/cluster/storage/storage.h"
#include "consensus/cluster/time/agreement.h"

uint64_t holt__member_id(struct holt_cluster *c, const char *name) {
  const struct holt_raft_conf *conf = c->raft ? holt_raft_conf(c->raft) : &c->machine.conf;
  for (uint32_t i = conf->count; i-- > 0;) /* by whatever is known of it, its label may still be under way */
    if (strcmp(holt_cluster_member_name(c, conf->members[i].id), name) == 0) return conf->members[i].id;
  return 0;
}

const char *holt__member_name(struct holt_cluster *c, uint64_t id) {
  const struct holt__enrolled *client = holt_map_get(&c->machine.roster.by_id, id);
  if (client) return client->name;
  const struct holt__label *label = holt__machine_label(&c->machine, id);
  if (label) return label->name;
  const struct holt__neighbour *next = holt__neighbour_by_id(c, id);
  if (next) return next->name;
  label = holt__label_of(c, id);
  return label ? label->name : "";
}

void holt_cluster_each_named(struct holt_cluster *c, const char *name, void *arg, holt_cluster_id_cb cb) {
  const struct holt_raft_conf *conf = &c->machine.conf;
  for (uint32_t i = 0; i < conf->count; i++)
    if (strcmp(holt_cluster_member_name(c, conf->members[i].id), name) == 0) cb(arg, conf->members[i].id);
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &c->machine.roster.by_name, holt_buf_text(name));
  const struct holt_item *item;
  while ((item = holt_cursor_next(&cursor)) != NULL && strcmp((const char *)item->bytes, name) == 0)
    cb(arg, holt_get_u64(item->bytes + item->key_len - 8));
}

size_t holt_cluster_voters(struct holt_cluster *c, struct holt_cluster_voter out[HOLT_RAFT_MEMBERS_MAX],
                           bool *has_quorum) {
  size_t count = 0;
  *has_quorum = c->raft != NULL && holt__quorum_is_there(c);
  if (c->raft == NULL) return 0;
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  for (uint32_t i = 0; i < conf->count; i++) {
    const struct holt_raft_member *member = &conf->members[i];
    if (member->role == HOLT_RAFT_LEARNER) continue;
    const struct holt__neighbour *next = holt__neighbour_by_id(c, member->id);
    out[count++] = (struct holt_cluster_voter){.name = holt_cluster_member_name(c, member->id),
                                               .link = next == NULL ? NULL : next->link,
                                               .role = member->role,
                                               .is_self = member->id == c->self};
  }
  return count;
}

static void fill_member(struct holt_cluster *c, const struct holt_raft_status *raft,
                        const struct holt_raft_member *member, struct holt_cluster_member *out) {
  const struct holt__label *label = holt__label_of(c, member->id);
  snprintf(out->name, sizeof out->name, "%s", holt_cluster_member_name(c, member->id));
  snprintf(out->address, sizeof out->address, "%s", label ? label->address : "");
  out->id = member->id;
  out->role = member->role;
  out->can_lead = member->can_lead;
  out->diagnosis = holt__checkup_of(c, member->id);
  out->is_self = member->id == c->self;
  out->has_clock = holt__time_offset_of(c, member->id, &out->clock_offset_ms);
  out->is_leader = member->id == c->leader;
  out->is_linked = out->is_self || holt__neighbour_by_id(c, member->id) != NULL;
  if (!out->is_linked) out->last_heard_ms = holt__cluster_now(c) - holt__neighbour_away_since(c, member->id);
  if (out->is_self && raft->role == HOLT_RAFT_LEADER) out->match = raft->stable;
  for (size_t i = 0; i < raft->peer_count; i++) {
    if (raft->peers[i].id != member->id) continue;
    out->match = raft->peers[i].match;
    if (out->is_linked) out->last_heard_ms = holt__cluster_now(c) - raft->peers[i].heard_ms;
  }
}

void holt__member_status(struct holt_cluster *c, struct holt_cluster_status *out) {
  struct holt_limit clients;
  holt_links_limit(c->links, HOLT_LIMIT_CLIENTS, &clients);
  out->cluster_id = c->cluster_id;
  out->state = holt__state_name(c->state);
  out->role = holt__role_name(c, c->role);
  if (c->raft && c->driver.end == HOLT_RAFT_END_OVERRULED)
    snprintf(out->problem, sizeof out->problem, "%s", holt__recovery_damage(c));
  out->applied = c->machine.applied;
  out->state_hash = holt__machine_hash(&c->machine);
  out->clients = clients.used;
  out->client_sessions = c->machine.roster.by_session.count;
  if (!c->raft) return;
  struct holt_raft_status raft;
  holt_raft_status(c->raft, &raft);
  out->term = raft.term;
  out->commit = raft.commit;
  out->first = raft.first;
  out->last = raft.last;
  out->snapshot_index = raft.snapshot_index;
  out->log_bytes = raft.log_bytes;
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  for (uint32_t i = 0; i < conf->count; i++) {
    if (conf->members[i].id == c->self && conf->members[i].role == HOLT_RAFT_LEARNER) out->role = "learner";
    fill_member(c, &raft, &conf->members[i], &out->members[out->member_count++]);
  }
  holt__version_status(c, out);
}

struct holt_diagnosis holt_cluster_health(const struct holt_cluster *c) {
  return c->backend->health(c);
}

void holt_cluster_status(struct holt_cluster *c, struct holt_cluster_status *out) {
  memset(out, 0, sizeof *out);
  snprintf(out->name, sizeof out->name, "%s", c->name);
  snprintf(out->leader, sizeof out->leader, "%s", c->leader_name);
  out->member_id = c->self;
  out->disk = holt__disk_state(c);
  out->diagnosis = holt_cluster_health(c);
  out->has_quorum = holt__quorum_is_there(c);
  out->no_quorum_ms = holt__quorum_missing_ms(c);
  out->pending = holt__ops_count(c);
  c->backend->problem(c, out->problem, sizeof out->problem);
  c->backend->status(c, out);
}
