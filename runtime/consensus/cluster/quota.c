
/* quota.c - how a member divides its memory: the state, the log, and the writes under way.
 *
 * - Each member allows a size of the state: its option, or a share of its memory. Its hellos say so.
 * - The leader writes the smallest size that a voter allows into the log. It lowers the quota at once, and
 *   raises it only while it is linked to all voters.
 * - An operator sets a quota: it holds in place of that of the voters, until it is taken back.
 * - A snapshot rewrites the whole state, so it waits until the log is as large as the state, or has used up
 *   its share of the memory.
 * - The log gets no more memory: a snapshot shortens it at once. */
#include <stdio.h>
#include <stdlib.h>

#include "base/bounds.h"
#include "base/log.h"
#include "consensus/cluster/agreed.h"
#include "consensus/cluster/peers/peers.h"
#include "consensus/cluster/storage/storage.h"
#include "env/memory.h"

#define MIB (UINT64_C(1) << 20)

#define BASE_BYTES       (96 * MIB) /* the program, stacks, retained changes, the allocator's spare segment */
#define LOG_BYTES_MAX    (1024 * MIB) /* bounds the time of a restart */
#define ANSWER_BYTES_MIN (2 * MIB)
/* Shares of the memory beyond the base. A member that receives a snapshot holds two states and its log; the
 * rest is for scripts and links. */
enum { STATE_SHARE = 4, LOG_SHARE = 8, KEPT_SHARE = 32 };
/* A write in the window is copied into messages, the log and the disk's buffer. */
enum { WRITES_SHARE = 8, ANSWERS_SHARE = 64, WINDOW_SHARE = 256 };
enum { SHORT_ENTRIES = 1024 }; /* the least that a snapshot for lack of memory replaces */
enum { WARN_PERCENT = 80, CALM_PERCENT = 70 };

struct holt__quota {
  uint64_t memory_bytes; /* that this process may use */
  uint64_t index;        /* of the last quota that this leader has proposed; 0: none */
  uint64_t short_at;     /* the applied index when the log last got no memory; 0: never */
  uint64_t refusals;
  bool is_told;
};

void holt__quota_init(struct holt_cluster *c) {
  c->quota = holt_alloc(sizeof *c->quota);
  c->quota->memory_bytes = holt_env_memory_bytes(c->env);
}

void holt__quota_free(struct holt_cluster *c) {
  free(c->quota);
}

/* The base takes at most three quarters of a small memory. */
static uint64_t share_of_memory(const struct holt_cluster *c, uint64_t share) {
  return (c->quota->memory_bytes - holt_min(BASE_BYTES, c->quota->memory_bytes / 4 * 3)) / share;
}

uint64_t holt__quota_own_bytes(const struct holt_cluster *c) {
  return c->config.state_bytes_max != 0 ? c->config.state_bytes_max : share_of_memory(c, STATE_SHARE);
}

uint64_t holt_cluster_write_bytes_max(const struct holt_cluster *c) {
  return share_of_memory(c, WRITES_SHARE);
}

uint64_t holt__quota_window_bytes(const struct holt_cluster *c) {
  return share_of_memory(c, WINDOW_SHARE);
}

/* Every member keeps the answers, and the voters' quota tells the memory of the smallest. */
uint64_t holt__quota_answer_bytes(const struct holt_cluster *c) {
  uint64_t bytes = share_of_memory(c, ANSWERS_SHARE);
  if (c->machine.voters_bytes != 0)
    bytes = holt_min(bytes, c->machine.voters_bytes / ANSWERS_SHARE * STATE_SHARE);
  return bytes < ANSWER_BYTES_MIN ? ANSWER_BYTES_MIN : bytes;
}

/* --- The log ------------------------------------------------------------------------------------------- */

void holt__quota_note_shortage(struct holt_cluster *c) {
  c->quota->short_at = c->machine.applied;
}

static void *log_alloc(void *arg, void *old, size_t size_bytes) {
  struct holt_cluster *c = arg;
  if (size_bytes == 0) {
    free(old);
    return NULL;
  }
  void *memory = realloc(old, size_bytes);
  if (!memory) holt__quota_note_shortage(c);
  return memory;
}

void holt__quota_fit_log(struct holt_cluster *c, struct holt_raft_options *options) {
  options->keep_bytes = holt_min(options->keep_bytes, share_of_memory(c, KEPT_SHARE));
  options->tail_bytes = holt_min(c->config.tail_bytes, options->keep_bytes);
  options->uncommitted_bytes = holt_min(options->uncommitted_bytes, share_of_memory(c, WRITES_SHARE));
  options->alloc = log_alloc;
  options->alloc_arg = c;
}

/* A snapshot begins when the log has its share, and the log may double until that is written. */
uint64_t holt__quota_log_bytes_max(const struct holt_cluster *c) {
  return 2 * share_of_memory(c, LOG_SHARE);
}

bool holt__quota_wants_snapshot(void *arg, uint64_t entries, uint64_t bytes) {
  const struct holt_cluster *c = arg;
  const struct holt_cluster_config *config = &c->config;
  uint64_t log_bytes = bytes + entries * HOLT_RAFT_ENTRY_BYTES;
  uint64_t operations = entries + c->driver.extra_weight;
  if (config->snapshot_entries != 0 && operations >= config->snapshot_entries) return true;
  if (log_bytes >= holt_min(share_of_memory(c, LOG_SHARE), LOG_BYTES_MAX)) return true;
  if (c->quota->short_at > c->machine.applied - entries && operations >= SHORT_ENTRIES) return true;
  bool is_long = (config->snapshot_entries == 0 && operations >= HOLT_CLUSTER_SNAPSHOT_ENTRIES) ||
                 (config->snapshot_bytes != 0 && bytes >= config->snapshot_bytes);
  if (!is_long || !c->dir) return is_long; /* without a folder a snapshot writes nothing */
  /* A state that grows with its log is written each time that it has doubled. */
  return log_bytes >= holt_min(holt_raft_newest_snapshot(c->raft)->size_bytes,
                               holt_collections_bytes(c->machine.collections));
}

/* --- Agreeing ------------------------------------------------------------------------------------------ */

uint64_t holt__quota_of_voters(struct holt_cluster *c) {
  const struct holt_raft_conf *conf = holt_raft_conf(c->raft);
  uint64_t bytes = holt__quota_own_bytes(c);
  for (uint32_t i = 0; i < conf->count; i++) {
    if (conf->members[i].id == c->self || conf->members[i].role == HOLT_RAFT_LEARNER) continue;
    const struct holt__neighbour *voter = holt__neighbour_by_id(c, conf->members[i].id);
    uint64_t allowed = voter ? voter->state_bytes_max : c->machine.voters_bytes;
    if (allowed != 0) bytes = holt_min(bytes, allowed);
  }
  return bytes;
}

static uint64_t propose(struct holt_cluster *c, uint8_t whose, uint64_t max_bytes) {
  uint8_t data[10] = {HOLT__ENTRY_QUOTA, whose};
  holt_put_u64(data + 2, max_bytes);
  return holt__cluster_propose(c, data, sizeof data);
}

static void agree(struct holt_cluster *c) {
  if (!holt_cluster_is_leader(c)) c->quota->index = 0;
  if (!holt_cluster_is_leader(c) || !holt_cluster_is_ready(c) || c->machine.applied < c->quota->index) return;
  uint64_t bytes = holt__quota_of_voters(c);
  if (bytes != c->machine.voters_bytes) c->quota->index = propose(c, HOLT__QUOTA_OF_VOTERS, bytes);
}

int holt_cluster_set_quota(struct holt_cluster *c, uint64_t max_bytes, struct holt_err *err) {
  HOLT_ASSERT(max_bytes <= HOLT_CLUSTER_QUOTA_MAX);
  if (!holt_cluster_is_leader(c) && holt__rights_check_own(c, err) != 0) return HOLT_EDENIED;
  if (!c->raft || !holt_cluster_has_state(c))
    return holt_err_set(err, HOLT_EAGAIN, "this node does not have the cluster's state yet");
  propose(c, HOLT__QUOTA_SET, max_bytes);
  return 0;
}

/* --- This member's writes ------------------------------------------------------------------------------ */

struct holt_cluster_quota holt_cluster_quota(const struct holt_cluster *c) {
  uint64_t agreed = holt_collections_quota(c->machine.collections).max_bytes, own = holt__quota_own_bytes(c);
  const char *source = c->machine.set_bytes != 0 ? "set" : "voters";
  return (struct holt_cluster_quota){.state_bytes = holt_collections_bytes(c->machine.collections),
                                     .max_bytes = agreed != 0 ? agreed : own,
                                     .own_bytes = own,
                                     .refusals = c->quota->refusals,
                                     .source = agreed != 0 ? source : "member"};
}

struct size_text {
  char text[32];
};

/* "256.0 KiB", "1.5 GiB" */
static struct size_text size_text(uint64_t bytes) {
  const char *unit = "KMGT";
  double amount = (double)bytes / 1024;
  for (; amount >= 1024 && unit[1] != '\0'; unit++) amount /= 1024;
  struct size_text size;
  snprintf(size.text, sizeof size.text, "%.1f %ciB", amount, *unit);
  return size;
}

int holt_cluster_refusal(struct holt_cluster *c, struct holt_err *err) {
  struct holt_cluster_quota quota = holt_cluster_quota(c);
  c->quota->refusals++;
  return holt_err_set(err, HOLT_EQUOTA,
                      "the cluster's state is full: it has %s of %s, and this write does not fit; "
                      "nothing was done; remove entries or let workers finish jobs, or raise the quota "
                      "(holt member quota SIZE, or the option cluster.max_state_bytes)",
                      size_text(quota.state_bytes).text, size_text(quota.max_bytes).text);
}

static void warn(struct holt_cluster *c) {
  struct holt_cluster_quota quota = holt_cluster_quota(c);
  uint64_t percent = quota.state_bytes * 100 / quota.max_bytes;
  if (percent < CALM_PERCENT) c->quota->is_told = false;
  if (percent < WARN_PERCENT || c->quota->is_told) return;
  c->quota->is_told = true;
  holt_log(HOLT_LOG_WARN,
           "%s: the cluster's state has %s of %s, which is its memory quota; at the quota, "
           "writes that add data are refused (holt explain full)",
           c->node_name, size_text(quota.state_bytes).text, size_text(quota.max_bytes).text);
}

void holt__quota_tick(struct holt_cluster *c) {
  agree(c);
  if (holt_cluster_has_state(c)) warn(c);
}
