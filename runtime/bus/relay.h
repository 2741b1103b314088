/* relay.h - the requests of clients. A client knows no routes, and only its member knows what it serves.
 *
 *   relay.c  a member makes calls on behalf of others: for its clients, and to them
 *   pool.c   which of a member's clients serve a subject
 *   annex.c  how a member offers those subjects to other nodes */
#ifndef HOLT_BUS_RELAY_H
#define HOLT_BUS_RELAY_H

#include "bus/bus.h"
#include "wire/trie.h"

#define HOLT_MOVE_MS 2000 /* so long a call waits for a client that moves to another member */

struct holt_bus_link;
struct holt_route;

/* A link between a client and a member, at either end, from its first connection on. */
struct holt_relay_link {
  struct holt_list node; /* in relay->links */
  struct holt_bus *bus;
  struct holt_link *link;
  uint64_t boot;             /* of the remote */
  struct holt_list asked;    /* calls that were sent over it */
  struct holt_timer absence; /* gives them up */
  /* At a member: */
  struct holt_list relayed; /* the calls of the client … */
  uint64_t bytes;           /* … and their memory */
  struct holt_seat *seats;  /* one for each subject that it serves */
  size_t seat_count;
};

/* A client's place in a pool. */
struct holt_seat {
  struct holt_list node; /* in pool->seats */
  struct holt_pool *pool;
  struct holt_relay_link *client;
};

/* The connected clients that serve one subject: one at least. */
struct holt_pool {
  struct holt_trie_item item; /* in relay->pools */
  struct holt_list seats;     /* the first one is asked next */
  size_t count;
  uint64_t turn;
  struct holt_annex *annex;
  struct holt_list annex_node;
  size_t len;
  char subject[];
};

struct holt_annexes {
  struct holt_annex **all;
  size_t count;
  struct holt_list roomy, untold;
  bool has_warned;
};

struct holt_relay {
  struct holt_list links;
  struct holt_list watched; /* calls that end when their target is out of reach */
  struct holt_timer watch;
  /* At a member: */
  struct holt_map clients;  /* by boot */
  struct holt_list relayed; /* all calls on behalf of others … */
  uint64_t bytes;           /* … and their memory */
  struct holt_trie pools;
  struct holt_annexes annexes;
  /* At a client: */
  struct holt_relay_link *member; /* NULL: none takes calls now … */
  uint64_t alone_ms;              /* … since then */
};

/* --- relay.c -------------------------------------------------------------------------------------- */

void holt__relay_init(struct holt_bus *bus);
void holt__relay_free(struct holt_bus *bus); /* when the calls are gone */
/* A link between a client and a member is up; down; about to be freed, or leads to another kind of node. */
void holt__relay_link_up(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__relay_link_down(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__relay_link_gone(struct holt_bus *bus, struct holt_bus_link *bl);
/* The link, up or not, to the client of this boot. At a client: its only link. NULL: there is none. */
struct holt_link *holt__relay_link_to(struct holt_bus *bus, uint64_t boot);
/* The target of a watched call may have gone out of reach. */
void holt__relay_ways_changed(struct holt_bus *bus);

/* --- pool.c --------------------------------------------------------------------------------------- */

/* From now on the client serves these subjects (borrowed), and no others. */
void holt__pools_set(struct holt_relay_link *client, char *const *subjects, size_t count);
struct holt_pool *holt__pools_find(const struct holt_bus *bus, struct holt_buf subject);
/* The client whose turn it is, but none of `tried`; if possible one with room for `size` bytes. NULL: none.
 */
struct holt_relay_link *holt__pool_next(struct holt_pool *pool, size_t size, const uint64_t *tried,
                                        size_t tried_count);

/* --- annex.c -------------------------------------------------------------------------------------- */

void holt__annexes_init(struct holt_bus *bus);
void holt__annexes_free(struct holt_bus *bus); /* when the pools are gone */
/* Offer the subject of a new pool. False: all annexes are full, which is logged once. */
bool holt__annex_add(struct holt_bus *bus, struct holt_pool *pool);
void holt__annex_remove(struct holt_bus *bus, struct holt_pool *pool);
uint64_t holt__annex_boot(uint64_t member, size_t index);
bool holt__annex_is_of(uint64_t member, uint64_t boot);
bool holt__route_is_annex(const struct holt_route *route);
/* Write the word of the next annex that has changed. False: there is none. */
bool holt__annex_write_news(struct holt_bus *bus, struct holt_writer *out);
/* The version of an annex that was told last, and its word. 0: it has changed since, and is told soon. */
uint64_t holt__annex_version(const struct holt_bus *bus, size_t index);
void holt__annex_write(const struct holt_bus *bus, size_t index, struct holt_writer *out);
/* The subjects of all annexes; `subject` is borrowed until return. */
void holt__annexes_each(const struct holt_bus *bus, void (*cb)(void *arg, const char *subject), void *arg);

#endif /* HOLT_BUS_RELAY_H */
