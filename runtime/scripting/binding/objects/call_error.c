/* call_error.c - the error of a call to the cluster, with what this node knows of its cause. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "consensus/cluster/quota.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/call.h"

/* Append the sickest member to `out`. Among equals it is the one that has taken the call. */
static void say_health(const struct holt_cluster_status *status, char *out, size_t cap) {
  const struct holt_cluster_member *worst = NULL;
  int worst_rank = 0;
  for (uint32_t i = 0; i < status->member_count; i++) {
    const struct holt_cluster_member *member = &status->members[i];
    bool is_own = member->is_self || strcmp(member->name, status->via) == 0;
    int rank = 2 * (int)member->diagnosis.health + is_own;
    if (!member->is_linked || rank <= worst_rank) continue;
    worst = member;
    worst_rank = rank;
  }
  if (worst == NULL || worst->diagnosis.health == HOLT_HEALTHY) return;
  size_t len = strlen(out);
  snprintf(out + len, cap - len, "; member '%s' %s %s: %s", worst->name,
           worst->diagnosis.health == HOLT_FAILED ? "has" : "is", holt_health_name(worst->diagnosis.health),
           holt_health_reason(worst->diagnosis));
}

/* Append why a member serves nobody, if the cluster's version is the cause. */
static void say_version(const struct holt_cluster_status *status, char *out, size_t cap) {
  if (status->version == 0 || status->version >= HOLT_CLUSTER_SERVED_VERSION) return;
  size_t len = strlen(out);
  snprintf(out + len, cap - len, "; %s", status->problem);
}

/* Write what to do about members that are not linked. No link is possible without a valid certificate. */
static void say_remedy(lua_State *L, struct lua_node *node, char *out, size_t cap) {
  const struct holt_identity *identity = holt_node_identity(node->node);
  int64_t now_s = (int64_t)holt_env_wall_s(holt_script_env(holt_script_of(L)));
  struct holt_err err;
  bool is_invalid = identity != NULL && holt_tls_check_dates(identity, now_s, &err) != 0;
  snprintf(out, cap, "; %s", is_invalid ? err.message : "start them, or repair the network");
}

/* Why there is no quorum: what keeps this node out, or the members that are not linked; and a full disk.
 * Returns whether this node is a client that no member serves. */
static bool say_more(lua_State *L, struct lua_node *node, struct holt_cluster *cluster, int code, char *out,
                     size_t cap) {
  struct holt_cluster_status *status = holt_alloc(sizeof *status);
  holt_cluster_status(cluster, status);
  bool is_unserved = strcmp(status->state, "connecting") == 0;
  size_t len = 0;
  out[0] = '\0';
  if (strcmp(status->disk, "full") == 0) len += (size_t)snprintf(out, cap, "; the disk of this node is full");
  if (strcmp(status->state, "left") == 0)
    snprintf(out + len, cap - len, "; this node has left the cluster: node:join takes it back");
  else if (is_unserved)
    snprintf(out + len, cap - len, "; no member serves this client: %s", status->problem);
  else if (code != HOLT_EUNKNOWN && status->via[0] == '\0' &&
           (status->member_count == 0 || strcmp(status->state, "member") != 0))
    snprintf(out + len, cap - len, "; this node is in no cluster yet (%s): %s", status->state,
             status->problem);
  bool is_first = true, is_client = strcmp(status->role, "client") == 0;
  if (status->via[0] != '\0')
    snprintf(out + len, cap - len, "; this client is served by member '%s'", status->via);
  for (uint32_t i = 0; code == HOLT_ENOLEADER && !is_client && i < status->member_count && len < cap; i++) {
    const struct holt_cluster_member *member = &status->members[i];
    if (member->is_self || member->is_linked) continue;
    len += (size_t)snprintf(out + len, cap - len, "%s%s for %.0f s", is_first ? "; not connected: " : ", ",
                            member->name, (double)member->last_heard_ms / 1000);
    is_first = false;
  }
  if (!is_first && len < cap) say_remedy(L, node, out + len, cap - len);
  say_version(status, out, cap);
  if (strcmp(status->disk, "full") != 0) say_health(status, out, cap);
  free(status);
  return is_unserved;
}

static bool is_led(struct holt_cluster *cluster) {
  struct holt_cluster_status *status = holt_alloc(sizeof *status);
  holt_cluster_status(cluster, status);
  bool has_quorum = status->has_quorum;
  free(status);
  return has_quorum && holt_cluster_has_state(cluster);
}

/* A script knows the semaphore `lock:NAME` as the lock NAME. */
static void name_object(const struct lua_object *object, char *out, size_t cap) {
  static const char LOCK[] = "lock:";
  if (object->kind == HOLT_KIND_SEMAPHORE && strncmp(object->name, LOCK, strlen(LOCK)) == 0)
    snprintf(out, cap, "lock '%s'", object->name + strlen(LOCK));
  else
    snprintf(out, cap, "%s '%s'", holt_kind_name(object->kind), object->name);
}

static void describe_quota_refusal(struct lua_node *node, const struct lua_object *object,
                                   struct holt_err *err) {
  struct holt_cluster *cluster = holt__open_cluster(node, NULL);
  if (cluster != NULL)
    holt_cluster_refusal(cluster, err);
  else
    holt_err_code(err, HOLT_EQUOTA);
  if (object == NULL) return;
  char subject[300];
  name_object(object, subject, sizeof subject);
  holt_err_prefix(err, "%.120s", subject);
}

int holt__call_fail(lua_State *L, struct lua_node *node, const struct blame *blame, int code) {
  struct holt_err err;
  char subject[300], more[600] = "";
  if (blame->object != NULL)
    name_object(blame->object, subject, sizeof subject);
  else
    snprintf(subject, sizeof subject, "%s", blame->what);
  struct holt_cluster *cluster = holt__open_cluster(node, NULL);
  bool is_waiting = code == HOLT_ENOLEADER || code == HOLT_EUNKNOWN || code == HOLT_ETIMEOUT;
  bool is_sick = cluster != NULL && holt_cluster_health(cluster).health != HOLT_HEALTHY;
  is_waiting |= code == HOLT_EBUSY && is_sick;
  bool is_unserved = is_waiting && cluster != NULL && say_more(L, node, cluster, code, more, sizeof more);
  /* In a busy process a task runs long after its time-out. */
  bool has_recovered = code == HOLT_ENOLEADER && cluster != NULL && is_led(cluster);
  const char *then = "";
  if (code == HOLT_EUNKNOWN)
    then = ": it may have been done, or may yet be; err:outcome(timeout) waits for the answer";
  if (blame->is_answer_lost)
    then = ": it may have been done, but its answer is lost; check before you try again";
  if (code == HOLT_EBUSY)
    then = ": the leader took nothing more until the time-out (it may be handing over); nothing was done, "
           "try again";
  if (code == HOLT_EBUSY && is_sick) then = ": nothing was done, try again";
  if (code == HOLT_ETOOLARGE)
    then = ": split it, or raise the option cluster.max_entry_bytes (at most 7 MiB) on all members";
  if (blame->words.len > 0)
    holt_err_set(&err, code, "%s: %.*s", subject, (int)blame->words.len, (const char *)blame->words.data);
  else if ((code == HOLT_EWRONGKIND || code == HOLT_EOPTIONS) && blame->object != NULL)
    holt__object_blame(blame->object, code, &err);
  else if (code == HOLT_EQUOTA)
    describe_quota_refusal(node, blame->object, &err);
  else if (code == HOLT_ENOLEADER && is_unserved)
    holt_err_set(&err, code, "%s: %s", subject, more + strlen("; "));
  else if (has_recovered)
    holt_err_set(&err, code, "%s: this node did not reach the leader in time, but knows it now: try again%s",
                 subject, more);
  else
    holt_err_set(&err, code, "%s: %s%s%s", subject, holt_err_text(code), then, more);
  int count = holt_lua_fail(L, &err);
  if (code == HOLT_ETOOLARGE) holt_lua_note_unsendable(L);
  return count;
}
