/* repair_impl.h - what the files of repair/ share. */
#ifndef HOLT_EVENTS_REPAIR_REPAIR_IMPL_H
#define HOLT_EVENTS_REPAIR_REPAIR_IMPL_H

#include "base/bounds.h"
#include "bus/events/repair/repair.h"

enum {
  HOLT_HOLDERS_MAX = 8,
  HOLT_REQUEST_SPANS_MAX = 64,
  HOLT_ANSWER_BYTES_MAX = 240 * 1024, /* It fits into a gossip message that travels in parts. */
  HOLT_REQUESTS_PER_TICK = 256,       /* One node sends at most so many in HOLT_TICK_MS. */
};

/* A count that begins anew at `reset_ms`. */
struct holt_quota {
  uint64_t reset_ms;
  unsigned count;
};

struct holt_repair_link {
  struct holt_quota requests; /* that its remote has sent */
};

struct holt_holder {
  uint64_t boot;
  uint64_t answered_to; /* It has nothing more up to this number. */
  uint64_t asked_ms;    /* When the open request was first sent. */
  uint64_t retry_ms;    /* When the open request is repeated; 0 if none is open. */
  uint32_t bytes_max;   /* The size of its next answer. */
};

/* The repair of one origin. It lives while events are missing or held. */
struct holt_repair {
  struct holt_list node;
  struct holt_events *events;
  struct holt_origin *origin;
  uint64_t token; /* A random number, which answers must repeat. */
  uint64_t began_ms;
  bool asks_relays; /* The origin is slow, or lacks some events. */
  struct holt_holder holders[HOLT_HOLDERS_MAX];
  size_t holder_count;
  uint64_t graph_changes;        /* The holders were chosen in this state of the graph. */
  struct holt_list held;         /* The events that wait for earlier ones, ascending. */
  struct holt_list *last_placed; /* The search for the place of the next event begins here. */
};

struct holt_repairs {
  struct holt_list all;
  size_t held_bytes;
  struct holt_timer timer;
  struct holt_quota requests;
  struct {
    struct holt_unwanted *entries; /* A ring of the latest summaries: see answers.c. */
    uint64_t begin, end;
    size_t id_count;
  } unwanted;
};

/* Whether fewer than `count_max` were taken in this tick. */
static inline bool holt__quota_take(struct holt_quota *quota, unsigned count_max, uint64_t now_ms) {
  if (now_ms >= quota->reset_ms) *quota = (struct holt_quota){.reset_ms = now_ms + HOLT_TICK_MS};
  return quota->count++ < count_max;
}

/* --- messages.c. All bytes are borrowed. ------------------------------------------------------------- */

struct holt_repair_head {
  uint64_t token;
  uint64_t origin, holder; /* boots */
  struct holt_buf path;    /* The boots from the asking node to the neighbour of this one. */
};

struct holt_repair_request {
  struct holt_repair_head head;
  uint32_t bytes_max;
  uint64_t unsure_to;    /* The events up to this number may be from before the asking node's time. */
  uint64_t claim_age_ms; /* It gets only those of them that are younger than this. */
  struct holt_buf spans; /* The first and the last number of each. */
};

struct holt_repair_answer {
  struct holt_repair_head head;
  uint64_t answered_to; /* The items are all that the holder has up to this number. */
  bool is_truncated;    /* The history of the holder does not reach back as far as the claim. */
  struct holt_buf items;
};

/* One event, or numbers that the asking node does not listen to. */
struct holt_repair_item {
  struct holt_span span;
  struct holt_buf event; /* It is empty for such numbers. */
  uint64_t age_ms;
  struct holt_wire_event wire; /* holt__item_next sets it for an event. */
};

enum { HOLT_SPAN_BYTES = 16, HOLT_PATH_BYTES_MAX = 64 * 8 };

static inline size_t holt__span_count(struct holt_buf spans) {
  return spans.len / HOLT_SPAN_BYTES;
}

static inline struct holt_span holt__span_at(struct holt_buf spans, size_t index) {
  const uint8_t *at = spans.data + index * HOLT_SPAN_BYTES;
  return (struct holt_span){.from = holt_get_u64(at), .to = holt_get_u64(at + 8)};
}

/* These two return false for a malformed message. The path of the request gains `from`, and lies in `room`.
 */
bool holt__request_read(const struct holt_events_link *from, struct holt_reader in,
                        uint8_t room[HOLT_PATH_BYTES_MAX], struct holt_repair_request *request);
bool holt__answer_read(struct holt_reader in, struct holt_repair_answer *answer);
/* Send it one hop toward the holder, if there is a route with room. */
void holt__request_send(struct holt_events *events, const struct holt_repair_request *request);
/* Send it one hop back, if there is room. `from` is NULL at the holder. */
void holt__answer_send(struct holt_events *events, const struct holt_events_link *from,
                       const struct holt_repair_answer *answer);
void holt__item_write(struct holt_writer *out, const struct holt_repair_item *item);
/* Read the next item that `from` (NULL for this node) is permitted to send. False: there is none. */
bool holt__item_next(const struct holt_events_link *from, uint64_t origin, struct holt_reader *in,
                     struct holt_repair_item *item);

/* --- answers.c --------------------------------------------------------------------------------------- */

void holt__request_serve(struct holt_events *events, const struct holt_repair_request *request);
void holt__unwanted_free(struct holt_repairs *repairs);

/* --- claims.c ---------------------------------------------------------------------------------------- */

/* Call it before the next functions see a hole of the origin. */
void holt__claims_prepare(const struct holt_events *events, struct holt_origin *origin);
/* Whether this node asks for the events of the hole. */
bool holt__claims_hole(const struct holt_events *events, const struct holt_origin *origin,
                       const struct holt_hole *hole);
/* The lowest number above `after` that it asks for; UINT64_MAX if there is none. */
uint64_t holt__first_claimed(const struct holt_events *events, const struct holt_origin *origin,
                             uint64_t after);
/* For how long it has certainly been entitled to the events of the origin. */
uint64_t holt__claim_age_ms(const struct holt_events *events, const struct holt_origin *origin);
/* True during a startup that continues a checkpoint, if the event is older than this start, and matches
 * neither a present subscription nor one of the checkpoint. */
bool holt__is_unwanted_history(struct holt_events *events, const struct holt_repair_item *item);
/* Whether the event is older than one of the listeners that would get it. */
bool holt__predates_listener(struct holt_events *events, const struct holt_repair_item *item);

/* --- requests.c -------------------------------------------------------------------------------------- */

/* Whether any node might answer a request. */
bool holt__may_find_holder(const struct holt_events *events);
/* Send the requests that are due. */
void holt__requests_send(struct holt_repair *repair);
void holt__requests_note_answer(struct holt_repair *repair, const struct holt_repair_answer *answer);
/* The number up to which no further event is to be expected from any holder. */
uint64_t holt__requests_exhausted_to(struct holt_repair *repair);

#endif /* HOLT_EVENTS_REPAIR_REPAIR_IMPL_H */
