/* change.c - the leader changes the members, one entry of the log at a time.
 *
 * - A new node is a learner at first, and a voter once it has caught up.
 * - It has the name of a silent member: it takes that member's place in the same change.
 * - It has the name of a member that is heard: it is refused. */
#include <string.h>

#include "consensus/cluster/membership/membership_impl.h"

static bool is_heard(struct holt_cluster *c, uint64_t id) {
  struct holt_raft_status status;
  if (id == c->self) return true;
  holt_raft_status(c->raft, &status);
  for (size_t i = 0; i < status.peer_count; i++)
    if (status.peers[i].id == id)
      return holt__cluster_now(c) < status.peers[i].heard_ms + c->config.election_ms;
  return false;
}

static int change(struct holt_cluster *c, const struct holt_raft_change *changes, size_t count) {
  struct holt__membership *m = c->membership;
  HOLT_ASSERT(count > 0);
  struct holt_raft_event event = {
      .type = HOLT_RAFT_EV_CHANGE, .changes = changes, .count = count, .tag = ++c->next_tag};
  m->change_tag = event.tag;
  m->change_code = HOLT_EBUSY;
  holt__cluster_step(c, &event);
  return m->change_code; /* the core answered within the step */
}

void holt__change_done(struct holt_cluster *c, const struct holt_raft_done *done) {
  if (done->tag == c->membership->change_tag) c->membership->change_code = done->code;
}

static int err_unled(struct holt_err *err, const char *name) {
  return holt_err_set(
      err, HOLT_EINVAL,
      "with '%s' more than half of the voters would have can_lead = false, and the cluster could not elect a "
      "leader after a loss; start it without can_lead = false, or as a learner (voter = false), or let "
      "others that lead join first",
      name);
}

/* A member that was started again with other settings. */
static int adjust(struct holt_cluster *c, const struct holt_raft_member *member, const char *name,
                  bool can_lead, uint8_t priority, struct holt_err *err) {
  struct holt_raft_change set = {
      .type = HOLT_RAFT_SET, .id = member->id, .can_lead = can_lead, .priority = priority};
  if (member->can_lead == can_lead && member->priority == priority) return 0;
  int rc = change(c, &set, 1);
  return rc == HOLT_EINVAL ? err_unled(err, name) : rc;
}

int holt__change_admit(struct holt_cluster *c, uint64_t id, const char *name, const char *address,
                       bool can_lead, bool is_voter, uint8_t priority, struct holt_err *err) {
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  int place = holt_raft_conf_find(conf, id);
  if (place >= 0) return adjust(c, &conf->members[place], name, can_lead, priority, err);
  uint64_t replaced = 0;
  struct holt_raft_change changes[HOLT_RAFT_MEMBERS_MAX + 1];
  size_t count = 0;
  for (uint32_t i = 0; i < conf->count; i++) {
    uint64_t old = conf->members[i].id;
    if (strcmp(holt_cluster_member_name(c, old), name) != 0) continue;
    if (is_heard(c, old))
      return holt_err_set(
          err, HOLT_ENAMEINUSE,
          "a member named '%s' was alive a moment ago; if that was this node before a restart, it is let in "
          "shortly; if it is another node, give one of them another --name",
          name);
    if (conf->members[i].role == HOLT_RAFT_LEARNER && conf->members[i].replaces == 0)
      changes[count++] = (struct holt_raft_change){.type = HOLT_RAFT_REMOVE, .id = old};
    else if (conf->members[i].role == HOLT_RAFT_LEARNER || replaced == 0)
      replaced = old; /* a learner passes on what it was to replace */
  }
  changes[count++] = (struct holt_raft_change){.type = is_voter ? HOLT_RAFT_ADD : HOLT_RAFT_ADD_LEARNER,
                                               .id = id,
                                               .can_lead = can_lead,
                                               .priority = priority,
                                               .replaces = replaced};
  holt__label_propose(c, id, name, address);
  int rc = change(c, changes, count);
  if (rc == HOLT_ETOOLARGE)
    return holt_err_set(err, rc, "the cluster has reached its limit of %d members", HOLT_RAFT_MEMBERS_MAX);
  if (rc == HOLT_EINVAL) return err_unled(err, name);
  return rc;
}

int holt__change_remove(struct holt_cluster *c, uint64_t id) {
  struct holt_raft_change remove = {.type = HOLT_RAFT_REMOVE, .id = id};
  if (holt_raft_conf_find(holt_raft_conf(c->raft), id) < 0) return HOLT_ENOTFOUND;
  return change(c, &remove, 1);
}

/* A founder may be gone before it has told the log its name: then no node of that name could take its place.
 */
static void label_founders(struct holt_cluster *c) {
  const struct holt_raft_conf *conf = &c->machine.conf;
  if (!holt_cluster_is_leader(c)) return;
  for (uint32_t i = 0; i < conf->count; i++) {
    const struct holt__label *label = holt__label_of_founder(c, conf->members[i].id);
    if (label && !holt__machine_label(&c->machine, label->id))
      holt__label_propose(c, label->id, label->name, label->address);
  }
}

/* Members whose certificate has got rules about objects since they were given a vote. */
static void demote_narrow(struct holt_cluster *c) {
  if (!holt_cluster_is_leader(c)) return;
  HOLT__EACH_NEIGHBOUR(c, next) {
    const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
    int place = holt__neighbour_is_ours(c, next) && !holt__rights_are_full(next)
                    ? holt_raft_conf_find(conf, next->id)
                    : -1;
    if (place < 0 || conf->members[place].role != HOLT_RAFT_VOTER) continue;
    struct holt_raft_change demote = {.type = HOLT_RAFT_DEMOTE, .id = next->id};
    change(c, &demote, 1);
    return; /* one at a time */
  }
}

void holt__change_tick(struct holt_cluster *c) {
  label_founders(c);
  demote_narrow(c);
}
