/* origin.h - the record of one origin: one boot of a node that emits events. Gateways read it too. */
#ifndef HOLT_EVENTS_ORIGINS_ORIGIN_H
#define HOLT_EVENTS_ORIGINS_ORIGIN_H

#include "base/list.h"
#include "net/wire/wire.h"

enum holt_seen {
  HOLT_SEEN_NEW,
  HOLT_SEEN_LATE,
  HOLT_SEEN_DUPLICATE,
  HOLT_SEEN_REPAIRED /* It is new only to the other links. holt_events_see calls it a duplicate. */
};

/*  UNHEARD ──it announces its first event──> EXPECTED ──a number, flooded or by a tree──> HEARD
 *     └──a number; those below it are a silent hole─────────────────────────────────────────^ */
enum holt_origin_state { HOLT_ORIGIN_UNHEARD, HOLT_ORIGIN_EXPECTED, HOLT_ORIGIN_HEARD };

/* What has been seen of one origin. Each group of fields has one owner, and is read-only for all others. */
struct holt_origin {
  /* Owned by origins/. */
  uint64_t boot;
  char name[HOLT_NAME_MAX + 1];            /* "" while unknown */
  uint64_t highest;                        /* that flooding has brought */
  uint64_t arrived_before, handled_before; /* how far an earlier start of this node has come */
  uint64_t unheard_to;                     /* The numbers up to it precede its first event or summary here. */
  uint64_t last_ms;                        /* when it was last used */
  struct holt_list node;                   /* by last use, in origins->used */
  struct holt_list changed;                /* in origins->changed */
  struct holt_list holed;                  /* in origins->holed, or alone */
  uint64_t change;                         /* number of its last change */
  enum holt_origin_state state;
  void *data; /* see holt_origin_data */
  uint64_t first_ms;
  bool is_saved;           /* the checkpoint in the data directory has named it */
  bool knows_us;           /* a summary of its events had this node in its audience */
  bool is_continued;       /* The checkpoint of the former start, or its witness, names the origin. */
  uint64_t delivered;      /* The highest number that handlers or clients have got. */
  uint64_t begun;          /* The highest number for which a handler has been called. */
  uint64_t carriers;       /* links (by slot) over which something of this origin came */
  struct holt_hole *holes; /* ascending */
  size_t hole_count, hole_cap;
  struct holt_taken *taken; /* ascending: numbers of which a tree has brought all events for this node */
  size_t taken_count;
  /* Owned by shutdown.c. */
  uint64_t taken_over_from; /* the first event that this client has brought from another member; 0: none */
  uint64_t given_back_from; /* the first event that this client has to keep; 0: none */
  /* Owned by send/. */
  uint64_t skipped_from; /* the first number that an idle neighbour has no summary of; 0: none */
  /* Owned by the gateway of a member. */
  bool may_repeat; /* an event that this client sends again may be handled twice */
  /* Owned by repair/. */
  uint64_t known_ms;          /* Since when this node has known its name. */
  uint64_t unwanted_end;      /* The position behind its latest remembered summary. */
  struct holt_repair *repair; /* NULL while none runs. */
};

uint64_t holt_origin_latest(const struct holt_origin *origin); /* that flooding or a tree has brought */
/* Memory of the gateway, zeroed at first and freed with the origin. `size` is the same in each call. */
void *holt_origin_data(struct holt_origin *origin, size_t size);

#endif /* HOLT_EVENTS_ORIGINS_ORIGIN_H */
