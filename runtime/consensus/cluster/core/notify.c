/* notify.c - tells the node and the proxy what has happened. */
#include <stdio.h>
#include <string.h>

#include "consensus/cluster/core/core.h"

void holt_cluster_tell(struct holt_cluster *c, enum holt_cluster_event event, const char *text,
                       const char *old, uint64_t number) {
  struct holt_cluster_notice notice = {.event = event, .text = text, .old = old, .number = number};
  if (c->ops->on_event) c->ops->on_event(c->arg, &notice);
}

void holt_cluster_tell_error(struct holt_cluster *c, enum holt_cluster_event event,
                             const struct holt_err *err) {
  struct holt_cluster_notice notice = {.event = event, .text = "", .old = "", .err = *err};
  if (c->ops->on_event) c->ops->on_event(c->arg, &notice);
}

const char *holt__role_name(const struct holt_cluster *c, enum holt_raft_role role) {
  if (!c->raft) return "none";
  if (role == HOLT_RAFT_LEADER) return "leader";
  return role == HOLT_RAFT_FOLLOWER ? "follower" : "candidate";
}

void holt_cluster_set_leader(struct holt_cluster *c, uint64_t leader) {
  const char *name = leader ? holt_cluster_member_name(c, leader) : "";
  if (leader == c->leader && strcmp(name, c->leader_name) == 0) return;
  char old[HOLT_NAME_MAX + 1];
  snprintf(old, sizeof old, "%s", c->leader_name);
  c->leader = leader;
  snprintf(c->leader_name, sizeof c->leader_name, "%s", name);
  if (strcmp(c->leader_name, old) != 0)
    holt_cluster_tell(c, HOLT_CLUSTER_LEADER, c->leader_name, old, leader);
  if (c->proxy) c->proxy->on_news(c->proxy_arg);
}

void holt__notify_role(struct holt_cluster *c, enum holt_raft_role role) {
  if (role == c->role) return;
  const char *old = holt__role_name(c, c->role), *now = holt__role_name(c, role);
  c->role = role;
  if (strcmp(old, now) != 0) holt_cluster_tell(c, HOLT_CLUSTER_STATE, now, old, 0);
}

void holt_cluster_tell_change(struct holt_cluster *c, struct holt_object *object, enum holt_change_type type,
                              struct holt_item *old, struct holt_item *now, uint64_t revision) {
  if (c->ops->on_change) c->ops->on_change(c->arg, object, type, old, now, revision);
}

uint64_t holt_cluster_heard_revision(const struct holt_cluster *c, const struct holt_object *object,
                                     uint64_t revision) {
  return object->kind == HOLT_KIND_QUEUE ? revision | (uint64_t)c->machine.part << 56 : revision;
}

void holt__notify_change(void *arg, struct holt_object *object, enum holt_change_type type,
                         struct holt_item *old, struct holt_item *now, uint64_t revision) {
  struct holt_cluster *c = arg;
  holt_cluster_tell_change(c, object, type, old, now, holt_cluster_heard_revision(c, object, revision));
  if (c->proxy) c->proxy->on_change(c->proxy_arg, object, type, old, now, revision);
}
