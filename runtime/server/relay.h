/* relay.h - the requests of clients. A client knows no routes, and only its member knows what it serves.
 *
 *   relay.c  a member makes calls on behalf of others: for its clients, and to them
 *   pool.c   which of a member's clients serve a subject; the graph offers it to other nodes in an *annex* */
#ifndef HOLT_BUS_RELAY_H
#define HOLT_BUS_RELAY_H

#include "events/events.h"
#include "wire/trie.h"

#define HOLT_MOVE_MS 2000 /* so long a call waits for a client that moves to another member */

struct holt_bus_link;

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
  struct holt_list seats;   /* one for each subject that it serves */
};

/* A client's place in a pool. */
struct holt_seat {
  struct holt_list node, of_client; /* in pool->seats, in client->seats */
  struct holt_pool *pool;
  struct holt_relay_link *client;
};

/* The connected clients that serve one subject: one at least. */
struct holt_pool {
  struct holt_trie_item item; /* in relay->pools */
  struct holt_list seats;     /* the first one is asked next */
  size_t count;
  uint64_t turn;
  struct holt_service *service;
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
  bool has_warned; /* that the annexes are full */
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

/* From now on the client serves the subjects of its ROUTE (borrowed), and no others; or nothing. */
void holt__pools_hear(struct holt_relay_link *client, struct holt_buf route);
void holt__pools_leave(struct holt_relay_link *client);
struct holt_pool *holt__pools_find(const struct holt_bus *bus, struct holt_buf subject);
/* The client whose turn it is, but none of `tried`; if possible one with room for `size` bytes. NULL: none.
 */
struct holt_relay_link *holt__pool_next(struct holt_pool *pool, size_t size, const uint64_t *tried,
                                        size_t tried_count);

#endif /* HOLT_BUS_RELAY_H */
