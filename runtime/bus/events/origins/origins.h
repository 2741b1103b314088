/* origins.h - which events of each origin this node has seen: duplicates, holes and gaps.
 *
 * Each origin numbers its events. A number that has been skipped is a *hole*. An event that is neither new
 * nor in a hole is a *duplicate*. If the node gives up a hole in which it may have lost events, that is a
 * *gap*, which goes to `on_gap`.
 *
 * Owns: the table of origins, and their holes (origin.h).
 * Uses: no other module of events/. It is pure: the time comes in as an argument.
 *
 *   origins.c   the table, and the holes of one origin */
#ifndef HOLT_EVENTS_ORIGINS_ORIGINS_H
#define HOLT_EVENTS_ORIGINS_ORIGINS_H

#include "bus/events/origins/origin.h"

/* The bit of all links that found no bit of their own: what they carry is never known to be dropped
 * everywhere. */
#define HOLT_SLOT_SHARED    ((uint64_t)1 << 63)
#define HOLT_HOLES_MAX      1024  /* ranges kept per origin, then the oldest closes early */
#define HOLT_ORIGINS_MAX    65536 /* then the one silent for longest is forgotten */
#define HOLT_ORIGINS_KEPT   256   /* so many stay, however long they are silent */
#define HOLT_TAKEN_MAX      8     /* trees of one origin that flooding has not caught up with */
#define HOLT_HOLE_MS        5000  /* how long a hole may still be filled */
#define HOLT_SPARSE_HOLE_MS 30000 /* the same at a sparse node: its neighbour may resend for so long */

enum holt_hole_repair { HOLT_REPAIR_OPEN, HOLT_REPAIR_DONE, HOLT_REPAIR_GIVEN_UP };

struct holt_hole {
  uint64_t from, to;
  uint64_t since_ms;
  uint64_t lost_max;  /* so many of its events at most were for this node */
  uint64_t reporters; /* links (by slot) that said that they do not bring it */
  uint8_t told;       /* kinds of reports that have been passed on */
  bool is_silent;     /* lies before the first event seen: closes without gap */
  bool is_overlooked; /* Its events were passed over by a node that did not know this one. */
  enum holt_hole_repair repair;
};

enum holt_report_kind { HOLT_REPORT_DROPPED = 1, HOLT_REPORT_WITHHELD = 2, HOLT_REPORT_PASSED = 4 };

/* The link of `slot` (a bit of carriers) does not bring the numbers from..to. */
struct holt_report {
  enum holt_report_kind kind;
  uint64_t from, to, slot, lost_max;
  bool is_overlooked; /* see struct holt_hole */
  bool may_repair;    /* A repair may yet bring these events. */
};

struct holt_span {
  uint64_t from, to;
};

/* A tree has brought all events for this node among the numbers from..to. */
struct holt_taken {
  uint64_t tree_from; /* The first number of the tree. The origin had none for this node before `from`. */
  uint64_t from, to;
};

/* `count` events of the span are lost. */
typedef void (*holt_gap_cb)(void *arg, const struct holt_origin *origin, struct holt_span span,
                            uint64_t count);

/* --- The table --------------------------------------------------------------------------------------- */

struct holt_origins;

/* `on_unheard` gets the numbers before the first one seen, which are no gap. It may be NULL. */
struct holt_origins *holt__origins_new(uint64_t forget_ms, holt_gap_cb on_gap, holt_gap_cb on_unheard,
                                       void *arg);
void holt__origins_free(struct holt_origins *origins);
struct holt_origin *holt__origins_find(const struct holt_origins *origins, uint64_t boot); /* or NULL */
struct holt_origin *holt__origins_get(struct holt_origins *origins, uint64_t boot, struct holt_buf name,
                                      uint64_t now_ms);
/* Forget those that have been silent for `forget_ms`. True: more than HOLT_ORIGINS_KEPT are left. */
bool holt__origins_prune(struct holt_origins *origins, uint64_t now_ms);
size_t holt__origins_count(const struct holt_origins *origins);
/* How often the highest number of some origin has risen. */
uint64_t holt__origins_changes(const struct holt_origins *origins);
uint64_t holt__origins_forget_ms(const struct holt_origins *origins);

/* Walks. Each begins with NULL, and returns NULL at its end. */
struct holt_origin *holt__origins_used_before(const struct holt_origins *origins,
                                              const struct holt_origin *origin);
struct holt_origin *holt__origins_used_after(const struct holt_origins *origins,
                                             const struct holt_origin *origin);
struct holt_origin *holt__origins_changed_before(const struct holt_origins *origins,
                                                 const struct holt_origin *origin);
struct holt_origin *holt__origins_next_with_holes(const struct holt_origins *origins,
                                                  const struct holt_origin *origin);

/* Until then no origin is forgotten for its silence. */
void holt__origins_keep_until(struct holt_origins *origins, uint64_t until_ms);
/* Until then the holes from before this start stay open. */
void holt__origins_open_until(struct holt_origins *origins, uint64_t until_ms);
/* Until then, each new origin is continued from its first event on, unless it has the name `except`
 * (borrowed until holt__origins_free). */
void holt__origins_expect_all(struct holt_origins *origins, uint64_t until_ms, const char *except);
/* See `is_sparse` of struct holt_events_gateway. */
void holt__origins_set_sparse(struct holt_origins *origins, bool is_sparse);
/* Whether this member has restarted, and no neighbour knows of its former start. */
void holt__origins_set_forgotten(struct holt_origins *origins, bool is_forgotten);
/* Adverts have been exchanged over some link. */
void holt__origins_note_neighbour(struct holt_origins *origins);
bool holt__origins_have_had_neighbour(const struct holt_origins *origins);

/* --- Numbers and holes ------------------------------------------------------------------------------- */

/* The origin emits its first event: no hole of it is silent. Its name comes with its first number. */
void holt__origins_expect(struct holt_origins *origins, uint64_t boot, uint64_t now_ms);
/* Enter one event. */
enum holt_seen holt__origin_see(struct holt_origins *origins, struct holt_origin *origin, uint64_t number,
                                uint64_t now_ms);
/* A tree has brought the event `span.to`; `span.from` was its first, and `flooded` the last number before the
 * tree. False: the event is to be ignored, and so are all later ones of this tree. */
bool holt__origin_take(struct holt_origins *origins, struct holt_origin *origin, uint64_t flooded,
                       struct holt_span span, uint64_t now_ms);
/* What a flooded event that was `seen` so is to the handlers, if `taken_count` is not 0. */
enum holt_seen holt__origin_beside_tree(const struct holt_origin *origin, uint64_t number,
                                        enum holt_seen seen);
/* The last number below which this node lacks nothing. */
uint64_t holt__origin_settled(const struct holt_origin *origin);
/* Numbers that are missing here, and of which this is the first report of its kind, are handed to `each` in
 * ranges. Those that every link that carries the origin has reported are given up at once. */
void holt__origin_report(struct holt_origins *origins, struct holt_origin *origin,
                         const struct holt_report *report, uint64_t now_ms,
                         void (*each)(void *arg, uint64_t from, uint64_t to), void *arg);
/* The numbers below `from` that have not come may come for five more seconds; those from there up to `to` are
 * not missed. Nothing happens unless `to` is above the highest; then `from` is, too. */
void holt__origin_advance(struct holt_origins *origins, struct holt_origin *origin, uint64_t from,
                          uint64_t to, uint64_t now_ms);
/* A neighbour says that `number` is the last one. What is missing up to it may come for five more seconds. */
void holt__origin_hear_last(struct holt_origins *origins, struct holt_origin *origin, uint64_t number,
                            uint64_t now_ms);
/* The link of `slot`, made at `since_ms`, is gone: it carries nothing any more. */
void holt__origins_forget_slot(struct holt_origins *origins, uint64_t slot, uint64_t since_ms);
/* The index of the first hole that ends at `number` or later. */
size_t holt__hole_at(const struct holt_origin *origin, uint64_t number);
/* Whether the handlers may lack events of the hole, and can still get them in order. */
bool holt__hole_is_repairable(const struct holt_origin *origin, const struct holt_hole *hole);
/* Whether its events may be from before this node's time. */
bool holt__hole_is_unsure(const struct holt_origin *origin, const struct holt_hole *hole);
/* Whether a tree has brought this number. */
bool holt__origin_has_taken(const struct holt_origin *origin, uint64_t number);
/* This node misses none of these numbers any more. They stay open for the nodes behind it. */
void holt__origin_mark_repaired(struct holt_origins *origins, struct holt_origin *origin,
                                struct holt_span span);
/* The holes from this number on are not from before this node's time, so what stays missing is a gap. */
void holt__origin_owe_from(struct holt_origin *origin, uint64_t number);
/* No repair fills the holes up to this number. A hole closes now if all links have reported it. */
void holt__origin_give_up(struct holt_origins *origins, struct holt_origin *origin, uint64_t to);
/* Give up the holes that are old enough. */
void holt__origins_close_holes(struct holt_origins *origins, uint64_t now_ms);

/* --- Links, handlers and checkpoints ----------------------------------------------------------------- */

/* Something of the origin has come over the link of `slot`. */
void holt__origin_add_carrier(struct holt_origin *origin, uint64_t slot);
/* A summary of its events has had this node in its audience. */
void holt__origin_note_audience(struct holt_origin *origin);
/* Handlers or clients have got the event of this number. */
void holt__origin_note_delivered(struct holt_origin *origin, uint64_t number);
/* A handler is called for the event of this number. An unknown origin is ignored. */
void holt__origins_note_begun(struct holt_origins *origins, uint64_t boot, uint64_t number);
/* The node closes, and a handler is not done with the event of this number. */
void holt__origin_note_unhandled(struct holt_origin *origin, uint64_t number);
/* A checkpoint says how far an earlier start has come. Each number only rises. */
void holt__origin_inherit(struct holt_origin *origin, uint64_t arrived, uint64_t handled);
/* The same for the checkpoint in the data directory, which replaces the numbers. */
void holt__origin_restore(struct holt_origin *origin, uint64_t handled);
/* This start misses each number of the origin that neither it nor the former start has had. */
void holt__origin_continue(struct holt_origin *origin);
/* The same, but only for the numbers above `unheard_to`. */
void holt__origin_expect_after(struct holt_origins *origins, struct holt_origin *origin, uint64_t unheard_to,
                               uint64_t now_ms);
/* The spans, beyond holt__origin_settled and up to `delivered`, of which this node lacks no event. */
void holt__origin_each_handled(const struct holt_origin *origin,
                               void (*each)(void *arg, const struct holt_origin *origin,
                                            struct holt_span span),
                               void *arg);
/* The former start has had such a span. Its events are new only to the other links. */
void holt__origin_inherit_span(struct holt_origins *origins, struct holt_origin *origin,
                               struct holt_span span, uint64_t now_ms);

#endif /* HOLT_EVENTS_ORIGINS_ORIGINS_H */
