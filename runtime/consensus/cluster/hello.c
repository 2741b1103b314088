/* hello.c - writes and reads hellos.
 *
 * The head: cluster, name, address text8; id, cluster id, pledge u64; round, wanted u32; state, flags,
 * priority u8. The rest:
 * - the sender's neighbours, so that all members find each other: a count u8, then name and address of each;
 * - the newest version that it supports u8;
 * - whether the rules of the receiver's certificate keep the receiver from voting u8;
 * - the size of the state that it allows u64;
 * - its load u32, see holt__serving_load;
 * - a zero byte, which keeps the later fields where 0.9.0 expects them;
 * - the index of the last scrub that it has finished u64, see scrub.h;
 * - the version that a hold keeps the cluster from u8, see version.c;
 * - the version to which the lift of a hold has led u8;
 * - the flags of stopping.c u8;
 * - the further messages that it takes u8.
 * A later release may append fields. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/agreed.h"
#include "consensus/cluster/hello.h"
#include "consensus/cluster/serving.h"
#include "consensus/cluster/stopping.h"
#include "consensus/cluster/storage/storage.h"

enum { HELLO_EVERY_MS = 500, NEIGHBOURS_TOLD = 32 };
/* Every hello has these flags, because a member of 0.9.0 sends pieces and UNNEEDED only if it sees them. */
enum { TAKES_PIECES = 8, TAKES_UNNEEDED = 1 };

struct holt__hello {
  uint64_t due_ms;
};

void holt__hello_init(struct holt_cluster *c) {
  c->hello = holt_alloc(sizeof *c->hello);
}

void holt__hello_free(struct holt_cluster *c) {
  free(c->hello);
}

/* --- Writing ------------------------------------------------------------------------------------------- */

uint8_t holt__hello_flags(const struct holt_cluster *c) {
  if (c->is_one_off && c->cluster_id != 0) return 0;
  return (uint8_t)((c->config.can_lead ? HOLT__CAN_LEAD : 0) | (c->config.is_voter ? HOLT__IS_VOTER : 0));
}

static uint8_t all_flags(struct holt_cluster *c, const struct holt__neighbour *to) {
  uint8_t flags = holt__hello_flags(c) | TAKES_PIECES;
  if (c->closing_ms) flags |= HOLT__IS_CLOSING;
  if (c->state == STATE_EMPTY && to->awaits_search) flags |= HOLT__IS_SEARCHING;
  return (uint8_t)(flags | holt__purpose_of_link(c, to) << HOLT__PURPOSE_SHIFT);
}

/* Whether this node names the neighbour to others, and dials the nodes that the neighbour names. */
static bool shares_neighbours(const struct holt_cluster *c, const struct holt__neighbour *next) {
  return holt__neighbour_is_ours(c, next) && !next->is_misdialled;
}

static void write_known(struct holt_cluster *c, struct holt_writer *body) {
  uint8_t count = 0;
  size_t at = body->len;
  holt_write_u8(body, 0);
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (!shares_neighbours(c, next) || next->address[0] == 0 || count == NEIGHBOURS_TOLD) continue;
    holt_write_text8(body, next->name);
    holt_write_text8(body, next->address);
    count++;
  }
  body->data[at] = count;
}

/* Returned: the caller frees it. */
static struct holt_writer new_head(struct holt_cluster *c, const struct holt__neighbour *to) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT__HELLO);
  holt_write_text8(&body, c->name);
  holt_write_text8(&body, c->node_name);
  holt_write_text8(&body, c->address);
  holt_write_u64(&body, c->self);
  holt_write_u64(&body, c->cluster_id);
  holt_write_u64(&body, c->identity.pledge.set);
  holt_write_u32(&body, c->identity.round);
  holt_write_u32(&body, c->config.members);
  holt_write_u8(&body, (uint8_t)c->state);
  holt_write_u8(&body, all_flags(c, to));
  holt_write_u8(&body, c->config.priority);
  return body;
}

void holt__hello_send(struct holt_cluster *c, struct holt__neighbour *to) {
  struct holt_writer body = new_head(c, to);
  uint64_t head_hash = holt_hash_bytes(0, body.data, body.len);
  write_known(c, &body);
  holt_write_u8(&body, HOLT_COLLECTIONS_VERSION);
  holt_write_u8(&body, !holt__rights_are_full(to));
  holt_write_u64(&body, holt__quota_own_bytes(c));
  holt_write_u32(&body, holt__serving_load(c));
  holt_write_u8(&body, 0);
  holt_write_u64(&body, holt__scrubber_done(c));
  holt_write_u8(&body, holt__version_barred(c));
  holt_write_u8(&body, holt__version_lifted(c));
  holt_write_u8(&body, holt__stopping_flags(c, to));
  holt_write_u8(&body, TAKES_UNNEEDED);
  int rc = holt_link_post(to->link, HOLT_WIRE_CLUSTER, holt_buf(body.data, body.len));
  if (rc == 0) to->head_hash = head_hash;
  holt_writer_free(&body);
}

static bool has_new_head(struct holt_cluster *c, const struct holt__neighbour *to) {
  struct holt_writer head = new_head(c, to);
  uint64_t head_hash = holt_hash_bytes(0, head.data, head.len);
  holt_writer_free(&head);
  return head_hash != to->head_hash;
}

/* A node outside our cluster reads only the head, and gets no head twice: its link stays idle. */
void holt__hello_broadcast(struct holt_cluster *c) {
  c->hello->due_ms = holt__cluster_now(c) + HELLO_EVERY_MS;
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (holt__neighbour_is_ours(c, next) || has_new_head(c, next)) holt__hello_send(c, next);
  }
}

void holt__hello_announce(struct holt_cluster *c) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (holt__neighbour_is_ours(c, next)) holt__hello_send(c, next);
  }
}

bool holt__hello_is_due(const struct holt_cluster *c) {
  return holt__cluster_now(c) >= c->hello->due_ms;
}

/* --- Reading ------------------------------------------------------------------------------------------- */

bool holt__hello_read_head(struct holt_cluster *c, struct holt__neighbour *next, struct holt_reader *in) {
  char cluster[256], name[256], address[256];
  holt_read_text8(in, cluster);
  holt_read_text8(in, name);
  holt_read_text8(in, address);
  uint64_t id = holt_read_u64(in), cluster_id = holt_read_u64(in), pledge = holt_read_u64(in);
  uint32_t round = holt_read_u32(in), wanted = holt_read_u32(in);
  uint8_t state = holt_read_u8(in), flags = holt_read_u8(in), priority = holt_read_u8(in);
  if (in->failed || id == 0 || strlen(name) > HOLT_NAME_MAX || strlen(cluster) > HOLT_NAME_MAX) return false;
  if (strlen(address) >= sizeof next->address || state > STATE_FAILED || priority > 10) return false;
  if (strcmp(cluster, c->name) == 0 && !holt__rights_allow_join(c, next)) return false;
  snprintf(next->cluster, sizeof next->cluster, "%.64s", cluster);
  snprintf(next->name, sizeof next->name, "%.64s", name);
  snprintf(next->address, sizeof next->address, "%.127s", address);
  next->id = id;
  next->cluster_id = cluster_id;
  next->pledge = pledge;
  if (state == STATE_PLEDGED) holt__catch_up_note_founding(c, pledge);
  next->wanted = wanted;
  next->round = round;
  next->state = state;
  next->priority = priority;
  next->can_lead = flags & HOLT__CAN_LEAD;
  next->is_voter = flags & HOLT__IS_VOTER && holt__rights_are_full(next);
  next->is_barred = flags & HOLT__IS_VOTER && !next->is_voter;
  next->is_closing = flags & HOLT__IS_CLOSING;
  next->is_searching = flags & HOLT__IS_SEARCHING;
  next->purpose = flags >> HOLT__PURPOSE_SHIFT & HOLT__PURPOSE_MASK;
  next->has_hello = true;
  if (holt__neighbour_is_ours(c, next)) holt__lane_use_pieces(c, next);
  return true;
}

void holt__hello_read_rest(struct holt_cluster *c, struct holt__neighbour *next, struct holt_reader *in) {
  char name[256], address[256];
  for (uint8_t left = holt_read_u8(in); left > 0 && !in->failed; left--) {
    holt_read_text8(in, name);
    holt_read_text8(in, address);
    if (!in->failed && shares_neighbours(c, next)) holt__neighbour_meet(c, name, address);
  }
  next->version = holt_read_u8(in);
  next->bars_us = holt_read_u8(in) != 0;
  next->state_bytes_max = holt_read_u64(in);
  next->load = holt_read_u32(in);
  (void)holt_read_u8(in);
  uint64_t scrubbed = holt_read_u64(in);
  next->barred_version = holt_read_u8(in);
  next->lifted_version = holt_read_u8(in);
  uint8_t stop_flags = holt_read_u8(in);
  holt__version_note(c, next);
  if (holt__stopping_hear(c, next, stop_flags)) holt__hello_send(c, next);
  bool has_scrubbed = scrubbed != next->scrubbed;
  next->scrubbed = scrubbed;
  if (has_scrubbed) holt_cluster_tell(c, HOLT_CLUSTER_STATUS, "", "", 0);
}
