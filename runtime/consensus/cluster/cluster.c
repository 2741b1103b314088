/* cluster.c - the life of a cluster object, and the drive: raft, log, machine and links put together.
 *
 * - A timer follows the core's deadline; a tick of our own sees to retries, deadlines and formation.
 * - What must not happen inside a callback is put off to the end of the turn: proposals, reads, slices of
 *   snapshots, entries that the last turn left to apply.
 * - While a script holds the loop (holt_env_turn_held) nothing is applied and no snapshot takes the place of
 * the state: that waits for the next turn of the common kind. Everything else goes on.
 *
 * core/core.h lists the modules. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "consensus/cluster/agreed.h"
#include "consensus/cluster/checkup.h"
#include "consensus/cluster/clock.h"
#include "consensus/cluster/drive.h"
#include "consensus/cluster/formation/formation.h"
#include "consensus/cluster/freshness.h"
#include "consensus/cluster/hello.h"
#include "consensus/cluster/membership/membership.h"
#include "consensus/cluster/requests/requests.h"
#include "consensus/cluster/stopping.h"
#include "consensus/cluster/storage/storage.h"
#include "consensus/cluster/time/agreement.h"
#include "net/link/revisions.h"
#include "objects/jobs/clash.h"
#include "objects/jobs/reply.h"

enum { TICK_MS = 20, DEADLINES_MAX = 256, BACKLOG_MAX = 65536 };

struct holt__drive {
  struct holt_timer tick;
  struct holt_post free_tick;
  struct holt_upkeep upkeep;
  struct holt__applied applied; /* the result of the last entry */
  uint64_t led_term;            /* the last term in which this process was the leader */
  uint32_t deadlines;           /* that have expired in this turn of the loop */
};

struct holt_cluster_config holt_cluster_defaults(void) {
  return (struct holt_cluster_config){.name = "",
                                      .node_name = "",
                                      .address = "",
                                      .members = 0,
                                      .election_ms = 500,
                                      .heartbeat_ms = 50,
                                      .can_lead = true,
                                      .is_voter = true,
                                      .served_version = HOLT_CLUSTER_SERVED_VERSION,
                                      .client_timeout_ms = 30000,
                                      .snapshot_bytes = 64 << 20,
                                      .tail_bytes = HOLT_RAFT_TAIL_BYTES,
                                      .entry_bytes_max = 4 << 20};
}

/* --- What Raft asks for -------------------------------------------------------------------------------- */

static void log_id_clash(void *arg, const char *queue, uint64_t id) {
  const struct holt_cluster *c = arg;
  holt_log(HOLT_LOG_WARN,
           "%s: queue '%s' has jobs without an id, and other jobs whose id is a number, such as \"%llu\": "
           "two jobs can have the same job.id; give these ids a prefix, such as \"order-\"",
           c->node_name, queue, (unsigned long long)id);
}

static void log_lost_reply(void *arg, const char *queue, struct holt_buf id, struct holt_buf reply) {
  const struct holt_cluster *c = arg;
  holt_log(HOLT_LOG_WARN,
           "%s: the reply of job %.*s of queue '%s' is dropped, because '%.*s' is not a queue; "
           "destroy that object to get further replies",
           c->node_name, (int)id.len, (const char *)id.data, queue, (int)reply.len, (const char *)reply.data);
}

static void on_part(void *arg, const struct holt_raft_entry *part) {
  struct holt_cluster *c = arg;
  if (c->state != STATE_FAILED) holt__requests_applied(c, part, &c->drive->applied);
}

/* The process that has appended an entry logs its warnings: no other member does, and no replay. */
static void io_apply(void *arg, const struct holt_raft_entry *entry) {
  struct holt_cluster *c = arg;
  struct holt__drive *drive = c->drive;
  holt__catch_up_before_entry(c, entry->index);
  holt_collections_set_replaying(c->machine.collections, holt__catch_up_is_replay(c, entry->index));
  bool is_own = entry->term == drive->led_term;
  holt_collections_on_id_clash(c->machine.collections, is_own ? log_id_clash : NULL, c);
  holt_collections_on_lost_reply(c->machine.collections, is_own ? log_lost_reply : NULL, c);
  holt_collections_on_dead(c->machine.collections, is_own ? holt__log_dead_letter : NULL, c);
  holt_collections_on_retry(c->machine.collections, is_own ? holt__log_late_retry : NULL, c);
  holt__machine_apply(&c->machine, entry, &drive->applied);
  drive->deadlines += drive->applied.deadlines;
  holt__clock_applied(c);
  holt__laggards_applied(c, entry);
  if (c->machine.scrub_index == entry->index) holt_cluster_tell(c, HOLT_CLUSTER_STATUS, "", "", 0);
  if (c->state == STATE_FAILED) return; /* the state can only be read */
  if (entry->type == HOLT_RAFT_CONF)
    holt__membership_applied(c);
  else
    holt__members_report_named(c);
  holt__requests_applied(c, entry, &drive->applied);
}

static bool io_may_apply(void *arg) {
  struct holt_cluster *c = arg;
  return c->drive->deadlines < DEADLINES_MAX && !holt_env_is_held(c->env);
}

static void io_done(void *arg, const struct holt_raft_done *done) {
  if (done->type == HOLT_RAFT_DONE_CHANGE)
    holt__change_done(arg, done);
  else
    holt__requests_done(arg, done);
}

static void io_observe(void *arg, const struct holt_raft_event *event, const struct holt_raft_update *update,
                       int rc) {
  struct holt_cluster *c = arg;
  (void)event;
  if (rc != 0 && rc != HOLT_EINVAL) return;
  if (update->term != c->term) {
    c->term = update->term;
    holt_cluster_tell(c, HOLT_CLUSTER_TERM, "", "", c->term);
  }
  if (update->role == HOLT_RAFT_LEADER) c->drive->led_term = c->term;
  holt__notify_role(c, update->role);
  bool is_other = update->leader != c->leader;
  holt_cluster_set_leader(c, update->leader);
  if (is_other && c->leader) holt__requests_retry(c);
}

static const struct holt_raft_driver_io driver_io = {.persist = holt__disk_persist,
                                                     .send = holt__lane_send,
                                                     .apply = io_apply,
                                                     .done = io_done,
                                                     .snapshot_take = holt__snapshot_take,
                                                     .entry_read = holt__replay_read,
                                                     .snapshot_freeze = holt__source_freeze,
                                                     .snapshot_release = holt__source_release,
                                                     .snapshot_read = holt__source_read,
                                                     .snapshot_part = holt__snapshot_part,
                                                     .may_apply = io_may_apply,
                                                     .wants_snapshot = holt__quota_wants_snapshot,
                                                     .observe = io_observe};

static void after_step(struct holt_cluster *c) {
  if (holt__report_is_commit_due(c)) holt_links_note_revision(c->links, c->cluster_id, c->machine.applied);
  if (c->driver.fatal) {
    holt__recovery_on_fatal(c);
    return;
  }
  holt__disk_commit(c);
  uint64_t now = holt__cluster_now(c), due = c->driver.deadline_ms;
  holt_timer_start(&c->raft_timer, due > now ? due - now : 0);
  bool has_work = holt_raft_driver_has_work(&c->driver) || holt__snapshot_has_work(c);
  if (holt_env_is_held(c->env)) has_work = false; /* The next free tick goes on with it. */
  if (holt__report_is_commit_due(c) || has_work) holt_cluster_stir(c);
}

static void on_installed(struct holt_cluster *c) {
  if (c->ops->on_replaced) c->ops->on_replaced(c->arg);
  holt__requests_replaced(c);
  holt__membership_applied(c);
}

/* --- Messages ------------------------------------------------------------------------------------------ */

static void dispatch(struct holt_cluster *c, struct holt_link *link, struct holt_buf body) {
  struct holt__neighbour *next = holt__neighbour_by_link(c, link);
  struct holt_reader in = holt_reader(body);
  uint8_t kind = holt_read_u8(&in);
  if (!next || in.failed) return;
  if (kind == HOLT__HELLO) {
    holt__formation_on_hello(c, next, &in);
    return;
  }
  if (!holt__neighbour_is_ours(c, next) || !holt__rights_allow_message(next, kind, in)) return;
  switch (kind) {
  case HOLT__VOID:
    holt__bootstrap_on_void(c, next, &in);
    break;
  case HOLT__VOIDED:
    holt__bootstrap_on_voided(c, &in);
    break;
  case HOLT__ADMITTED:
    holt__join_on_admitted(c, &in);
    break;
  case HOLT__JOIN:
    holt__join_on_request(c, next, &in);
    break;
  case HOLT__REFUSED:
    holt__join_on_refused(c, next, &in);
    break;
  case HOLT__LEAVE:
    holt__removal_on_request(c, next, &in);
    break;
  case HOLT__GONE:
    holt__removal_on_gone(c, next, &in);
    break;
  case HOLT__HAND_OVER:
    holt__leadership_on_request(c, &in);
    break;
  case HOLT__LIFT:
    holt__version_on_lift(c, &in);
    break;
  case HOLT__UNNEEDED:
    holt__laggards_on_unneeded(c, next, &in);
    break;
  case HOLT__CLAIM:
    holt__claims_on_claim(c, next, &in);
    break;
  case HOLT__PRESENT:
    if (c->proxy) c->proxy->on_present(c->proxy_arg, holt_read_bytes(&in, holt_reader_left(&in)));
    break;
  case HOLT__ASK_TIME:
    holt__time_on_ask(c, next, &in);
    break;
  case HOLT__TIME:
    holt__time_on_report(c, next, &in);
    break;
  case HOLT__HEALTH:
    holt__checkup_on_report(c, next, &in);
    break;
  case HOLT__RECALL:
    holt__recall_on_message(c, next, &in);
    break;
  case HOLT__DECLINED:
    holt__claims_on_declined(c, &in);
    break;
  default:
    break;
  }
}

/* A script holds the loop, and more is committed than this member has memory to keep for it. The member falls
 * silent, the others go on without it, and its log does not grow. */
static bool is_overdue(const struct holt_cluster *c) {
  if (!holt_env_is_held(c->env) || !c->raft || c->driver.apply_to == c->driver.applied) return false;
  struct holt_raft_status raft;
  holt_raft_status(c->raft, &raft);
  return c->driver.apply_to - c->driver.applied > BACKLOG_MAX ||
         raft.log_bytes > holt__quota_log_bytes_max(c);
}

void holt_cluster_message(struct holt_cluster *c, struct holt_link *link,
                          const struct holt_link_message *message) {
  if (c->is_closed) return;
  if (message->type == HOLT_WIRE_CLIENT) return;
  if (message->type == HOLT_WIRE_CLUSTER) {
    dispatch(c, link, message->body);
    return;
  }
  if (!is_overdue(c)) holt__lane_receive(c, link, message->body);
}

/* --- Timers -------------------------------------------------------------------------------------------- */

static void on_deadline(void *arg) {
  struct holt_cluster *c = arg;
  if (!c->raft || c->state == STATE_FAILED) return;
  holt_raft_driver_time(&c->driver, holt__cluster_now(c));
  holt__cluster_after(c);
}

static void tick(struct holt_cluster *c) {
  holt__recovery_tick(c);
  holt__formation_tick(c);
  holt__membership_tick(c);
  holt__outbox_tick(c);
  holt__version_tick(c);
  holt__history_turn(c);
  holt__outdated_tick(c);
  holt__time_tick(c);
  holt__clock_tick(c);
  holt__quota_tick(c);
  holt__checkup_tick(c);
  holt__recall_tick(c);
  holt__replay_tick(c);
  holt__scrubber_tick(c);
  holt__file_check_tick(c);
  holt__stopping_report(c);
  holt__freshness_tick(c);
  if (c->proxy) c->proxy->tick(c->proxy_arg);
}

/* Between long runs of Lua, held turns may take every timer and message. So a held tick is repeated in the
 * next free turn, however short that is. */
static void on_tick(void *arg) {
  struct holt_cluster *c = arg;
  holt__requests_tick(c);
  c->backend->tick(c);
  holt__reports_tick(c);
  holt_timer_start(&c->drive->tick, TICK_MS);
  if (holt_env_is_held(c->env) && !c->is_closed) holt_env_post_unheld(c->env, &c->drive->free_tick);
}

static void turn(struct holt_cluster *c) {
  c->drive->deadlines = 0;
  if (c->raft && c->driver.end == HOLT_RAFT_END_OVERRULED && holt_raft_driver_has_work(&c->driver)) {
    holt_raft_driver_turn(&c->driver, holt__cluster_now(c));
    holt_cluster_stir(c);
  }
  if (c->raft && c->state != STATE_FAILED) {
    holt__snapshot_turn(c);
    if (holt_raft_driver_has_work(&c->driver)) holt_raft_driver_turn(&c->driver, holt__cluster_now(c));
  }
  holt__version_turn(c);
  holt__history_turn(c);
  holt__requests_turn(c);
  holt__freshness_turn(c);
  holt__clock_turn(c);
  if (c->proxy) c->proxy->turn(c->proxy_arg);
  holt__cluster_after(c);
  holt__report_commit(c);
}

static void on_turn(void *arg) {
  struct holt_cluster *c = arg;
  c->backend->turn(c);
  holt__report_status(c);
}

/* --- Life ---------------------------------------------------------------------------------------------- */

static int refuse_name(struct holt_err *err) {
  return holt_err_set(err, HOLT_EINVAL, "a cluster needs a name of 1 to %d bytes: cluster = { name = … }",
                      HOLT_NAME_MAX);
}

static int check(const struct holt_cluster_config *config, struct holt_err *err) {
  if (strlen(config->name) > HOLT_NAME_MAX) return refuse_name(err);
  if (config->members > HOLT_RAFT_MEMBERS_MAX)
    return holt_err_set(err, HOLT_EINVAL, "a cluster has at most %d members", HOLT_RAFT_MEMBERS_MAX);
  if (config->heartbeat_ms == 0 || config->heartbeat_ms * 3 > config->election_ms)
    return holt_err_set(err, HOLT_EINVAL,
                        "heartbeat must be above 0 and at most a third of election_timeout");
  if (config->election_ms > 3600000)
    return holt_err_set(err, HOLT_EINVAL, "election_timeout must be below an hour");
  if (config->entry_bytes_max > HOLT_CLUSTER_ENTRY_MAX)
    return holt_err_set(err, HOLT_EINVAL, "max_entry_bytes must be at most %u: that is what a frame carries",
                        HOLT_CLUSTER_ENTRY_MAX);
  if (config->client_timeout_ms < 100)
    return holt_err_set(err, HOLT_EINVAL, "client_timeout must be 0.1 seconds at least");
  if (config->priority > 10) return holt_err_set(err, HOLT_EINVAL, "priority must be between 0 and 10");
  return 0;
}

static void init_modules(struct holt_cluster *c) {
  holt__labels_init(c);
  holt__reports_init(c);
  holt__catch_up_init(c);
  holt__neighbours_init(c);
  holt__failover_init(c);
  holt__storage_init(c, on_installed);
  holt__quota_init(c);
  holt__version_init(c);
  holt__history_init(c);
  holt__laggards_init(c);
  holt__time_init(c);
  holt__clock_init(c);
  holt__checkup_init(c);
  holt__stopping_init(c);
  holt__hello_init(c);
  holt__requests_init(c);
  holt__freshness_init(c);
  holt__membership_init(c);
  holt__search_init(c);
  holt__bootstrap_init(c);
}

static void free_modules(struct holt_cluster *c) {
  holt__bootstrap_free(c);
  holt__search_free(c);
  holt__membership_free(c);
  holt__freshness_free(c);
  holt__requests_free(c);
  holt__hello_free(c);
  holt__stopping_free(c);
  holt__time_free(c);
  holt__checkup_free(c);
  holt__clock_free(c);
  holt__laggards_free(c);
  holt__history_free(c);
  holt__version_free(c);
  holt__quota_free(c);
  holt__storage_free(c);
  holt__failover_free(c);
  holt__neighbours_free(c);
  holt__catch_up_free(c);
  holt__reports_free(c);
  holt__labels_free(c);
}

static void init_drive(struct holt_cluster *c) {
  struct holt__drive *drive = holt_alloc(sizeof *drive);
  c->drive = drive;
  c->io = &driver_io;
  c->after_step = after_step;
  holt_post_init(&c->turn, on_turn, c);
  c->drive->applied = (struct holt__applied){.on_part = on_part, .arg = c};
  holt_post_init(&drive->free_tick, on_tick, c);
  holt_timer_init(&c->raft_timer, c->env, on_deadline, c);
  holt_timer_init(&drive->tick, c->env, on_tick, c);
  c->raft_timer.slack_ms = drive->tick.slack_ms = HOLT_ANY_SLACK;
  holt__idle_start(c, &drive->upkeep);
}

/* The identity of a new node. A data folder may replace it. */
static void init_identity(struct holt_cluster *c) {
  struct holt__identity *identity = &c->identity;
  c->self = holt_env_random(c->env) | 1;
  identity->round = 1;
  memcpy(identity->cluster, c->name, sizeof identity->cluster);
  if (c->config.is_node_named) memcpy(identity->owner, c->node_name, sizeof identity->owner);
}

static int make(const struct holt_cluster_backend *backend, void *owner, struct holt_env *env,
                const struct holt_cluster_config *config, const struct holt_cluster_ops *ops, void *arg,
                struct holt_cluster **out, struct holt_err *err) {
  int rc = check(config, err);
  if (rc != 0) return rc;
  struct holt_cluster *c = holt_alloc(sizeof *c);
  c->env = env;
  c->backend = backend;
  c->owner_of_backend = owner;
  c->config = *config;
  snprintf(c->name, sizeof c->name, "%s", config->name);
  snprintf(c->node_name, sizeof c->node_name, "%s", config->node_name);
  snprintf(c->address, sizeof c->address, "%s", config->address);
  c->config.name = c->name;
  c->config.node_name = c->node_name;
  c->config.address = c->address;
  c->ops = ops;
  c->arg = arg;
  init_identity(c);
  init_modules(c);
  c->next_tag = holt_env_random(env) >> 8;
  holt__machine_init(&c->machine);
  holt_collections_on_change(c->machine.collections, holt__notify_change, c);
  init_drive(c);
  *out = c;
  return 0;
}

static void start(struct holt_cluster *c) {
  holt__quorum_restart(c);
  holt_timer_start(&c->drive->tick, 0);
}

int holt_cluster_new_with(const struct holt_cluster_backend *backend, void *owner, struct holt_env *env,
                          const struct holt_cluster_config *config, const struct holt_cluster_ops *ops,
                          void *arg, struct holt_cluster **out, struct holt_err *err) {
  int rc = make(backend, owner, env, config, ops, arg, out, err);
  if (rc != 0) return rc;
  (*out)->config.entry_bytes_max = HOLT_CLUSTER_ENTRY_MAX; /* the member that proposes an operation judges */
  start(*out);
  return 0;
}

void holt_cluster_set_address(struct holt_cluster *c, const char *address) {
  snprintf(c->address, sizeof c->address, "%s", address);
  holt__hello_broadcast(c);
}

void holt_cluster_close(struct holt_cluster *c) {
  if (c->is_closed) return;
  c->backend->close(c);
  holt__requests_fail(c, HOLT_ECLOSED);
  c->is_closed = true;
  holt_freshness_release_all(c);
  holt_timer_stop(&c->raft_timer);
  holt_timer_stop(&c->drive->tick);
  holt_upkeep_stop(&c->drive->upkeep);
  holt__failover_stop(c);
  holt_post_cancel(&c->turn);
  holt_post_cancel(&c->drive->free_tick);
  holt__storage_close(c);
}

void holt_cluster_free(struct holt_cluster *c) {
  if (!c) return;
  holt_cluster_close(c);
  static const struct holt_cluster_ops silent = {0};
  c->ops = &silent;
  if (c->raft) {
    holt_raft_driver_close(&c->driver);
    holt_raft_free(c->raft);
  }
  free_modules(c);
  holt__machine_free(&c->machine);
  holt_writer_free(&c->drive->applied.room);
  free(c->drive);
  free(c);
}

/* --- A member ------------------------------------------------------------------------------------------ */

static void watch(struct holt_cluster *c, const char *name, bool is_wanted) {
  holt_collections_watch(c->machine.collections, name, is_wanted);
}

static const struct holt_object *describe(struct holt_cluster *c, const char *name) {
  return holt_collections_find(c->machine.collections, name);
}

static bool is_ready(struct holt_cluster *c) {
  return holt_cluster_is_ready(c) && holt__version_is_settled(c) && holt_freshness_of(c) == HOLT_FRESH;
}

static void announce_stop(struct holt_cluster *c, enum holt_stop_phase phase) {
  if (holt__stopping_set_phase(c, phase)) holt__hello_announce(c);
}

static void close_proxy(struct holt_cluster *c) {
  if (c->proxy) c->proxy->close(c->proxy_arg);
  c->proxy = NULL;
}

static const struct holt_cluster_backend member_backend = {.tick = tick,
                                                           .turn = turn,
                                                           .close = close_proxy,
                                                           .is_ready = is_ready,
                                                           .problem = holt__diagnose,
                                                           .claim = holt__claims_add,
                                                           .cancel = holt__operator_cancel,
                                                           .watch = watch,
                                                           .announce_stop = announce_stop,
                                                           .hand_over = holt__depart,
                                                           .has_state = holt__catch_up_is_done,
                                                           .knows = holt__version_knows,
                                                           .day_clock = holt__time_clock,
                                                           .describe = describe,
                                                           .member_id = holt__member_id,
                                                           .member_name = holt__member_name,
                                                           .health = holt__checkup_own,
                                                           .status = holt__member_status};

int holt_cluster_new(struct holt_env *env, struct holt_links *links, const struct holt_cluster_config *config,
                     const struct holt_cluster_ops *ops, void *arg, struct holt_cluster **out,
                     struct holt_err *err) {
  struct holt_cluster *c;
  if (*config->name == '\0') return refuse_name(err);
  int rc = make(&member_backend, NULL, env, config, ops, arg, &c, err);
  if (rc != 0) return rc;
  c->links = links;
  holt__quorum_set_dialling(c, true);
  if (config->directory && *config->directory) rc = holt__recovery_open(c, err);
  if (rc != 0) {
    holt_cluster_free(c);
    return rc;
  }
  start(c);
  *out = c;
  return 0;
}
