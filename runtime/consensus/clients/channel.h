/* channel.h - the records between a client and its member, within one connection of their link.
 *
 * A stream of batches: length u32, index u64, records; each record: kind u8, length u32, body. The stream is
 * cut into frames of type HOLT_WIRE_CLIENT at any place, and a batch is read only when it is whole. A member
 * ends a batch between two entries of the log, and writes the index that it has applied. server/ uses it too.
 */
#ifndef HOLT_CLIENTS_CHANNEL_H
#define HOLT_CLIENTS_CHANNEL_H

#include "base/mem.h"
#include "base/state.h"
#include "consensus/cluster/proxy.h"

/* Kinds of records: docs/internals/clients.md has their bodies. A kind that is not known is passed over. */
enum {
  HOLT__C_HELLO = 1,
  HOLT__C_OPEN,
  HOLT__C_OPERATION,
  HOLT__C_BARRIER,
  HOLT__C_ASK,
  HOLT__C_WITHDRAW,
  HOLT__C_FOLLOW,
  HOLT__C_UNFOLLOW,
  HOLT__C_BYE,
  HOLT__C_MOVING,
  HOLT__C_ASK_TIME,
  HOLT__C_IDLE,
  HOLT__C_DRAINING,
  HOLT__C_ASK_LINEARIZABLE
};
enum {
  HOLT__M_STATE = 64,
  HOLT__M_REFUSED,
  HOLT__M_WELCOME,
  HOLT__M_INDEX,
  HOLT__M_SESSION,
  HOLT__M_ANSWER,
  HOLT__M_AGAIN,
  HOLT__M_ABOUT,
  HOLT__M_READ,
  HOLT__M_REPLY,
  HOLT__M_FOLLOWING,
  HOLT__M_CHANGE,
  HOLT__M_MOVE,
  HOLT__M_RELEASED,
  HOLT__M_TIME,
  HOLT__M_MARK,
  HOLT__M_FEATURES,
  HOLT__M_REFERRAL,
  HOLT__M_RUN
};
/* The flags that a client sends in HELLO, and a member in FEATURES. Only 0.9.0 reads them: it does without
 * each feature whose flag is missing. docs/internals/clients.md names them. */
enum { HOLT__CLIENT_FEATURES = 0x3f, HOLT__MEMBER_FEATURES = 0x1f };
enum { HOLT__IS_CLAIM = 1, HOLT__MAY_SHARE = 2 };    /* of OPERATION */
enum { HOLT__HAS_OLD = 1, HOLT__HAS_NOW = 2 };       /* of CHANGE */
enum { HOLT__LIVE = 1, HOLT__BEHIND, HOLT__MISSED }; /* of FOLLOWING */
enum { HOLT__BACKLOG_MAX = 256 << 20 };              /* bytes for one client, or its connection is cut */

/* For holt_links_set_tag; `cluster_id` 0: the node is in no cluster yet. */
static inline uint32_t holt_tag_of(uint64_t cluster_id) {
  return cluster_id == 0 ? 1 : 2 + (uint32_t)(cluster_id % 0xfffffd);
}

/* Zero-initialised but for `link`. */
struct holt_channel {
  struct holt_link *link;
  struct holt_writer out, in;
  size_t sent, sealed; /* of `out`: so much the link has, and so much is whole batches */
  size_t record_at;
  size_t out_peak; /* The most bytes that `out` has held since room was last reserved. */
};

enum holt_flow { HOLT__FLOW_DONE, HOLT__FLOW_MOVING, HOLT__FLOW_STUCK };

void holt_channel_free(struct holt_channel *channel);
/* Write the body of a record to the returned writer. The next record or the seal ends it. */
struct holt_writer *holt_channel_record(struct holt_channel *channel, uint8_t kind);
/* Add bytes that may be large to that body. */
void holt_channel_write(struct holt_channel *channel, struct holt_buf bytes);
/* The body of STATE. False: malformed. */
void holt_channel_write_view(struct holt_writer *out, const struct holt_cluster_view *view);
bool holt_channel_read_view(struct holt_cluster_view *view, struct holt_reader *in);
struct holt_buf holt_read_rest(struct holt_reader *in);

/* End the open batch, if there is one. */
void holt_channel_seal(struct holt_channel *channel, uint64_t index);
/* Seal, and give the link as much as it should hold. Unless all is gone, call again: soon while it moves. */
enum holt_flow holt_channel_flush(struct holt_channel *channel, uint64_t index);
/* Bytes that the link does not have yet. The owner bounds them. */
size_t holt_channel_backlog(const struct holt_channel *channel);

/* Returns false for a malformed record, and may not free the channel. */
typedef bool (*holt_record_cb)(void *arg, uint8_t kind, struct holt_reader *body);
/* Take the body of a frame. `batch_cb` (may be NULL) follows the records of each batch. False: something is
 * malformed, or a batch has more than `batch_max` bytes; the channel is good for nothing then. */
bool holt_channel_feed(struct holt_channel *channel, struct holt_buf bytes, size_t batch_max, void *arg,
                       holt_record_cb record_cb, void (*batch_cb)(void *arg, uint64_t index));

#endif /* HOLT_CLIENTS_CHANNEL_H */
