/* incarnation.c - one id of this node, with its Raft: begun or resumed, admitted, and discarded. */
#include "consensus/cluster/agreed.h"
#include "consensus/cluster/checkup.h"
#include "consensus/cluster/core/shared_entry.h"
#include "consensus/cluster/hello.h"
#include "consensus/cluster/membership/membership_impl.h"
#include "consensus/cluster/requests/requests.h"
#include "consensus/cluster/storage/storage.h"

enum { APPLY_MAX = 256, APPEND_BYTES = 128 << 10, HELD_BYTES_MAX = 64 << 20 };

static struct holt_raft_options raft_options(struct holt_cluster *c, uint64_t cluster_id) {
  struct holt_raft_options options;
  holt_raft_options_default(&options);
  options.self = c->self;
  options.cluster = cluster_id;
  options.seed = holt_env_random(c->env);
  options.election_ms = (uint32_t)c->config.election_ms;
  options.stall_ms = holt__checkup_yield_ms(c);
  options.heartbeat_ms = (uint32_t)c->config.heartbeat_ms;
  if (c->config.keep_entries) options.keep_entries = c->config.keep_entries;
  options.weigh = holt__entry_weight;
  holt__quota_fit_log(c, &options);
  options.append_bytes = APPEND_BYTES; /* what a turn of the loop sends and takes in */
  holt__lane_set_windows(c, &options);
  if (c->config.block_bytes) options.chunk_bytes = c->config.block_bytes;
  return options;
}

static int make_raft(struct holt_cluster *c, uint64_t cluster_id, const struct holt_raft_restore *restore) {
  HOLT_ASSERT(!c->raft);
  struct holt_raft_options options = raft_options(c, cluster_id);
  int rc = holt_raft_new(&options, restore, holt__cluster_now(c), &c->raft);
  if (rc != 0) return rc;
  struct holt_raft_driver_options driver = {.held_bytes_max = HELD_BYTES_MAX, .apply_max = APPLY_MAX};
  uint64_t applied = restore && restore->snapshot ? restore->snapshot->index : 0;
  holt_raft_driver_init(&c->driver, c->raft, c->io, c, &driver, applied);
  c->cluster_id = cluster_id;
  holt__quorum_restart(c);
  holt_cluster_tell(c, HOLT_CLUSTER_STATE, holt__role_name(c, c->role), "none", 0);
  return 0;
}

static void start_raft(struct holt_cluster *c) {
  struct holt_raft_event time = {.type = HOLT_RAFT_EV_TIME};
  holt__cluster_step(c, &time);
  holt__hello_broadcast(c);
}

void holt__incarnation_begin(struct holt_cluster *c, uint64_t cluster_id, const struct holt_raft_conf *conf) {
  HOLT_ASSERT(c->state == STATE_EMPTY || c->state == STATE_PLEDGED);
  int rc = holt__disk_begin(c, cluster_id);
  if (rc == HOLT_EAGAIN) return;
  if (rc != 0) {
    holt__cluster_move(c, STATE_FAILED);
    return;
  }
  if (make_raft(c, cluster_id, NULL) != 0) return;
  holt__cluster_move(c, conf ? STATE_MEMBER : STATE_JOINING);
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_BOOTSTRAP, .conf = conf};
  if (conf) holt__cluster_step(c, &event);
  start_raft(c);
}

int holt__incarnation_resume(struct holt_cluster *c, uint64_t cluster_id,
                             const struct holt_raft_restore *restore) {
  int rc = make_raft(c, cluster_id, restore);
  if (rc != 0) return rc;
  holt__catch_up_resume(c, restore);
  holt__labels_read_log(c, restore->entries, restore->count);
  bool is_member = holt_raft_conf_find(holt_raft_conf(c->raft), c->self) >= 0;
  holt__cluster_move(c, is_member ? STATE_MEMBER : STATE_JOINING);
  if (c->machine.applied > 0) holt__membership_applied(c);
  start_raft(c);
  return 0;
}

void holt__membership_applied(struct holt_cluster *c) {
  struct holt__identity *identity = &c->identity;
  const struct holt_raft_conf *now = &c->machine.conf;
  holt__members_report(c);
  holt_cluster_tell(c, HOLT_CLUSTER_CONF, "", "", c->machine.applied);
  int self = holt_raft_conf_find(now, c->self);
  if (self < 0) {
    /* Dealt with on the next tick: the core is in the middle of a step. */
    c->membership->is_out = c->is_joined;
    return;
  }
  const struct holt_raft_member *me = &now->members[self];
  bool is_whole = me->role == HOLT_RAFT_VOTER || me->role == HOLT_RAFT_INCOMING ||
                  (me->role == HOLT_RAFT_LEARNER && !me->will_vote);
  if (c->state == STATE_JOINING) holt__cluster_move(c, STATE_MEMBER);
  if (!identity->was_member || identity->is_renewed) {
    struct holt_err err;
    identity->was_member = true;
    identity->is_renewed = false;
    if (holt__disk_save_identity(c, &err) != 0) holt_cluster_tell_error(c, HOLT_CLUSTER_DISK_ERROR, &err);
  }
  if (is_whole && !c->is_joined) {
    c->membership->refusal[0] = 0;
    holt__report_joined(c, c->self);
    holt__hello_broadcast(c);
  }
}

void holt__incarnation_discard(struct holt_cluster *c) {
  holt_timer_stop(&c->raft_timer);
  if (c->raft) {
    holt_raft_driver_close(&c->driver);
    holt_raft_free(c->raft);
    c->raft = NULL;
  }
  holt__snapshot_discard(c);
  if (c->proxy) c->proxy->on_discard(c->proxy_arg);
  holt__defer_machine(c, &c->machine);
  holt__machine_init(&c->machine);
  holt__catch_up_forget_log(c);
  holt_collections_on_change(c->machine.collections, holt__notify_change, c);
  if (c->ops->on_replaced) c->ops->on_replaced(c->arg);
  holt__notify_role(c, HOLT_RAFT_FOLLOWER);
  holt_cluster_set_leader(c, 0);
  c->cluster_id = c->term = 0;
  holt__session_reset(c);
  c->is_joined = c->is_one_off = false;
  holt__cluster_move(c, STATE_EMPTY);
  holt__reports_reset(c);
}

int holt__incarnation_renew(struct holt_cluster *c) {
  struct holt_err err;
  holt__incarnation_discard(c);
  int rc = holt__disk_renew(c, &err);
  if (rc == 0) return 0;
  holt_cluster_tell_error(c, HOLT_CLUSTER_DISK_ERROR, &err);
  if (holt_err_is_shortage(rc)) return 0; /* The identity is written when there is room. */
  holt__cluster_move(c, STATE_FAILED);
  return rc;
}
