/* resend.h - the resend buffer of one link: the numbered lanes in both directions. It outlives connections,
 * and knows none: a connection takes its next message and its acknowledgements from here.
 *
 * - A message waits in `pending`. When it is first written it gets its number and moves to `unacked`, as long
 *   as the unacknowledged bytes of its lane fit into the window.
 * - An acknowledgement releases everything up to its number.
 * - The connection ends: `unacked` is kept and sent again. `pending` is bounded by buffer_max and
 *   buffer_bytes; the oldest goes first, and a notice takes its place.
 * - A message is too old or too large: a notice takes its place. One that has a number leaves an empty
 *   message behind, so that no number is missing. */
#ifndef HOLT_LINK_RESEND_RESEND_H
#define HOLT_LINK_RESEND_RESEND_H

#include "net/link/core/core.h"

struct holt__resend;

/* In the order in which they are sent. */
static const enum holt_lane HOLT_NUMBERED[] = {HOLT_LANE_CALL, HOLT_LANE_BUS, HOLT_LANE_JOURNAL};
#define HOLT_NUMBERED_COUNT (sizeof HOLT_NUMBERED / sizeof HOLT_NUMBERED[0])

/* Messages are borrowed. `was_sent`: the message may have arrived all the same. */
struct holt__resend_ops {
  /* The message has left the buffer for the reason `why`, an error code. */
  void (*on_drop)(void *arg, enum holt_lane lane, struct holt_msg *msg, int why, bool was_sent);
  /* The message was for another boot of the remote, or for one that has left. It goes back to its sender. */
  void (*on_return)(void *arg, struct holt_msg *msg, bool was_sent);
  /* As on_notice of holt_links_ops. */
  bool (*on_notice)(void *arg, size_t len_max, struct holt_writer *out);
};

/* --- buffer.c ------------------------------------------------------------------------------------------ */

struct holt__resend *holt__resend_new(struct holt_links *links, const struct holt__resend_ops *ops,
                                      void *arg);
void holt__resend_free(struct holt__resend *resend);
/* Bytes of frames that may be unacknowledged in a lane, in either direction. */
uint64_t holt__resend_window(const struct holt__resend *resend);
/* What the messages of the lane take of a window, and the bytes of their bodies. */
uint64_t holt__resend_cost(const struct holt__resend *resend, enum holt_lane lane);
uint64_t holt__resend_bytes(const struct holt__resend *resend, enum holt_lane lane);
/* The messages of all lanes, without housekeeping. */
uint64_t holt__resend_count(const struct holt__resend *resend);
/* The events that are not acknowledged; stops counting at `max`. */
uint64_t holt__resend_events(const struct holt__resend *resend, uint64_t max);
/* When the oldest message was emitted; UINT64_MAX: there is none. */
uint64_t holt__resend_oldest_ms(struct holt__resend *resend);
/* As holt_link_lag_ms, for any lane. */
uint64_t holt__resend_lag_ms(struct holt__resend *resend, enum holt_lane lane);
/* A number that changes with each message of the lane, in either direction. */
uint64_t holt__resend_traffic(const struct holt__resend *resend, enum holt_lane lane);
/* Bytes of the lane's messages that have never been written. */
uint64_t holt__resend_pending_bytes(const struct holt__resend *resend, enum holt_lane lane);
/* Set `acknowledged`, `received`, `buffered` and `buffered_bytes`. */
void holt__resend_status(const struct holt__resend *resend, struct holt_link_status *status);

/* --- queue.c ------------------------------------------------------------------------------------------- */

/* Whether one more message of `len` bytes fits into the window; or exceeds what an absent remote is kept. */
bool holt__resend_has_credit(const struct holt__resend *resend, enum holt_lane lane, size_t len);
bool holt__resend_is_full(const struct holt__resend *resend, enum holt_lane lane, size_t len);
/* Queue `msg` (retained) for a remote that is present. */
void holt__resend_push(struct holt__resend *resend, enum holt_lane lane, struct holt_msg *msg);
/* Queue it for one that is absent, and drop what is too much. `is_earlier`: it is from before the link
 * fell. */
void holt__resend_keep(struct holt__resend *resend, enum holt_lane lane, struct holt_msg *msg,
                       bool is_earlier);
/* Returned: the oldest message without a number, or NULL. Only for a buffer that is about to be freed. */
struct holt_msg *holt__resend_take(struct holt__resend *resend, enum holt_lane lane);
/* The next message to write, or NULL without one or without credit. It stays the buffer's. */
struct holt_msg *holt__resend_next(struct holt__resend *resend, enum holt_lane lane);
bool holt__resend_has_unsent(const struct holt__resend *resend, enum holt_lane lane);
/* The shared payload of the next call to be written that has one, or NULL. Borrowed. */
const struct holt_msg *holt__resend_next_payload(const struct holt__resend *resend);
/* What the received messages that this side cannot acknowledge yet take of the window. */
uint64_t holt__resend_open_cost(const struct holt__resend *resend, enum holt_lane lane);
/* A notice is due in the bus lane, in front of the waiting messages or behind them. */
void holt__resend_notice(struct holt__resend *resend, bool is_behind);

/* --- discard.c ----------------------------------------------------------------------------------------- */

/* Drop what was emitted before `limit_ms`. Returns how many messages. */
size_t holt__resend_drop_before(struct holt__resend *resend, uint64_t limit_ms, int why);
/* Drop the calls that no caller waits for. False: there is none. */
bool holt__resend_drop_abandoned(struct holt__resend *resend);
void holt__resend_drop_all(struct holt__resend *resend, int why);
/* If only empty messages have numbers, release them: the next handshake starts a new session. */
void holt__resend_drop_blanks(struct holt__resend *resend);
/* Give all of the call lane to on_return. */
void holt__resend_return_calls(struct holt__resend *resend);
/* As holt_link_withhold. */
void holt__resend_withhold(struct holt__resend *resend,
                           bool (*is_withheld)(void *arg, const struct holt_msg *msg), void *arg);

/* --- session.c ----------------------------------------------------------------------------------------- */

/* What this side says in its RESUME. */
struct holt_resume holt__resend_position(const struct holt__resend *resend);
/* A handshake has ended with this hello and resume of the remote. Returns whether the remote knows this
 * side's session: then holt__resend_resume has to follow, else holt__resend_restart. */
bool holt__resend_connect(struct holt__resend *resend, const struct holt_hello *hello,
                          const struct holt_resume *resume);
/* Go on behind what the remote `name` has received. HOLT_EPROTOCOL when that cannot be. */
int holt__resend_resume(struct holt__resend *resend, const struct holt_resume *resume, const char *name,
                        struct holt_err *err);
/* Number everything anew, in this session. */
void holt__resend_restart(struct holt__resend *resend, uint64_t session);
/* The remote numbers its messages anew. */
void holt__resend_on_start(struct holt__resend *resend, uint64_t session);
void holt__resend_disconnect(struct holt__resend *resend, bool was_up);

/* --- acks.c -------------------------------------------------------------------------------------------- */

/* A message is acknowledged at once when this part of the window has been received. */
#define HOLT_ACKS_PER_WINDOW 4

/* Returns how many messages it has released, or HOLT_EPROTOCOL for a number that cannot be. */
int64_t holt__resend_on_ack(struct holt__resend *resend, const struct holt_ack *ack);
/* Count a message that has come, and set the number to consume it by. False: the remote exceeds its
 * window. */
bool holt__resend_receive(struct holt__resend *resend, enum holt_lane lane, size_t len, uint64_t *number);
/* What the messages that this side has received and not acknowledged take of the window. */
uint64_t holt__resend_unacked_cost(const struct holt__resend *resend, enum holt_lane lane);
/* The message has been dealt with. False: it belongs to a session that is over. */
bool holt__resend_consume(struct holt__resend *resend, enum holt_lane lane, uint64_t number);
/* Make an acknowledgement due if much has been consumed, or if the remote waits. Returns whether it did. */
bool holt__resend_ack_early(struct holt__resend *resend, enum holt_lane lane);
/* Make acknowledgements due for all that has been consumed. */
void holt__resend_ack_all(struct holt__resend *resend);
/* The same, and the next event and call are acknowledged early: the ping may have overtaken them. */
void holt__resend_on_ping(struct holt__resend *resend);
/* After holt__resend_next has returned NULL: whether the caller is to ping, because a large message waits for
 * an acknowledgement that the remote would send only after its interval. */
bool holt__resend_take_ping(struct holt__resend *resend, enum holt_lane lane);
/* The number of the oldest message that has come and is not consumed; 0: there is none. */
uint64_t holt__resend_oldest_open(const struct holt__resend *resend, enum holt_lane lane);
/* Whether the remote may be waiting for the acknowledgement of that message. */
bool holt__resend_may_hold_up(const struct holt__resend *resend, enum holt_lane lane);
/* A bit for each lane in which all that has come is consumed. */
unsigned holt__resend_idle_lanes(const struct holt__resend *resend);
/* Whether an acknowledgement is due in the lane. Then the caller sends `number`. */
bool holt__resend_take_ack(struct holt__resend *resend, enum holt_lane lane, uint64_t *number);

/* --- budget.c: the memory of all resend buffers of a node, see eviction.c ------------------------------- */

void holt__budget_init(struct holt_links *links);
void holt__budget_free(struct holt_links *links);
/* Bytes of the messages, with the extras of outage.h. */
uint64_t holt__budget_memory(const struct holt_links *links);
/* Whether the messages in the buffers take more than so many eighths of their half of max_link_memory. */
bool holt__budget_exceeds(const struct holt_links *links, unsigned count);
/* Whether there is no memory for a message to a remote that is up, or away; on_room follows when there is. */
bool holt__budget_is_short(struct holt_links *links, bool is_up, size_t len);
/* Whether a message of `len` bytes leaves the load well below that at which anything is dropped. */
bool holt__budget_has_spare(const struct holt_links *links, size_t len);
/* Messages were added or released: ask for an eviction, or wake the senders that wait for memory. */
void holt__budget_check(struct holt_links *links);
void holt__budget_wake_senders(struct holt_links *links);
/* False if no buffer of an absent remote has got a message since holt__budget_clear_backlog. */
bool holt__budget_has_backlog(const struct holt_links *links);
void holt__budget_clear_backlog(struct holt_links *links);

/* --- history.c: see link/history.h --------------------------------------------------------------------- */

/* Evict the events that are too old, or whose memory the buffers need. */
void holt__history_trim(struct holt_links *links);

/* --- outage.c: see link/outage.h ----------------------------------------------------------------------- */

/* Whether the remote is to get this event as an extra. `arg` is that of the buffer. */
typedef bool (*holt__extra_cb)(void *arg, const struct holt_msg *event);

void holt__outage_begin(struct holt__resend *resend);
void holt__outage_end(struct holt__resend *resend);
/* Add the extras to `buffered` and `buffered_bytes`. */
void holt__outage_count(const struct holt__resend *resend, holt__extra_cb is_wanted,
                        struct holt_link_status *status);
/* As holt_link_take_backlog and holt_link_each_notice. */
struct holt_msg **holt__outage_take(struct holt__resend *resend, holt__extra_cb is_wanted, size_t *count);
void holt__resend_each_notice(struct holt__resend *resend, void (*each)(uint8_t *body, size_t len));

#endif /* HOLT_LINK_RESEND_RESEND_H */
