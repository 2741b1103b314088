/* neighbours.c - the list of linked nodes, and of the members whose links went down last. */
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/peers/peers.h"
#include "net/link/seeds.h"

struct away {
  uint64_t id, since_ms;
  bool was_closing; /* it announced that before its link went down */
};

struct holt__neighbours {
  struct holt_list linked;
  struct away away[HOLT_RAFT_MEMBERS_MAX]; /* a ring: the oldest is overwritten first */
  uint32_t away_next;
  uint64_t began_ms;
};

void holt__neighbours_init(struct holt_cluster *c) {
  c->neighbours = holt_alloc(sizeof *c->neighbours);
  holt_list_init(&c->neighbours->linked);
  c->neighbours->began_ms = holt__cluster_now(c);
}

void holt__neighbours_free(struct holt_cluster *c) {
  HOLT_LIST_EACH(&c->neighbours->linked, at, next) free(HOLT_CONTAINER(at, struct holt__neighbour, node));
  free(c->neighbours);
}

struct holt__neighbour *holt__neighbour_add(struct holt_cluster *c, struct holt_link *link) {
  HOLT_ASSERT(link != NULL);
  struct holt__neighbour *next = holt_alloc(sizeof *next);
  next->link = link;
  next->is_misdialled = c->cluster_id != 0 && holt_link_is_misdialled(link);
  holt_list_push(&c->neighbours->linked, &next->node);
  return next;
}

static void note_away(struct holt_cluster *c, const struct holt__neighbour *next) {
  struct holt__neighbours *all = c->neighbours;
  uint32_t at = all->away_next;
  for (uint32_t i = 0; i < HOLT_RAFT_MEMBERS_MAX; i++)
    if (all->away[i].id == next->id) at = i;
  if (at == all->away_next) all->away_next = (all->away_next + 1) % HOLT_RAFT_MEMBERS_MAX;
  all->away[at] =
      (struct away){.id = next->id, .since_ms = holt__cluster_now(c), .was_closing = next->is_closing};
}

void holt__neighbour_remove(struct holt_cluster *c, struct holt__neighbour *next) {
  if (next->id) note_away(c, next);
  holt_list_remove(&next->node);
  free(next);
}

/* --- Finding ------------------------------------------------------------------------------------------- */

struct holt__neighbour *holt__neighbour_after(const struct holt_cluster *c,
                                              const struct holt__neighbour *at) {
  const struct holt_list *linked = &c->neighbours->linked;
  struct holt_list *node = at ? at->node.next : linked->next;
  return node == linked ? NULL : HOLT_CONTAINER(node, struct holt__neighbour, node);
}

struct holt__neighbour *holt__neighbour_by_link(struct holt_cluster *c, const struct holt_link *link) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->link == link) return next;
  }
  return NULL;
}

bool holt__neighbour_has_our_name(const struct holt_cluster *c, const struct holt__neighbour *next) {
  return next->has_hello && strcmp(next->cluster, c->name) == 0;
}

bool holt__neighbour_is_ours(const struct holt_cluster *c, const struct holt__neighbour *next) {
  return holt__neighbour_has_our_name(c, next) && !next->is_stranger;
}

struct holt__neighbour *holt__neighbour_by_id(struct holt_cluster *c, uint64_t id) {
  HOLT__EACH_NEIGHBOUR(c, next) {
    if (next->id == id && holt__neighbour_is_ours(c, next)) return next;
  }
  return NULL;
}

struct holt__neighbour *holt__neighbour_find_member(struct holt_cluster *c) {
  struct holt__neighbour *found = NULL;
  HOLT__EACH_NEIGHBOUR(c, next) {
    bool is_member = holt__neighbour_is_ours(c, next) && next->cluster_id != 0 && next->state == STATE_MEMBER;
    bool is_same = c->cluster_id == 0 || c->cluster_id == next->cluster_id;
    if (holt__identity_has_voided(&c->identity, next->cluster_id)) continue;
    if (is_member && is_same && (!found || next->id < found->id)) found = next;
  }
  return found;
}

bool holt__neighbour_is_closing(struct holt_cluster *c, uint64_t id) {
  const struct holt__neighbour *next = holt__neighbour_by_id(c, id);
  if (next) return next->is_closing;
  for (uint32_t i = 0; i < HOLT_RAFT_MEMBERS_MAX; i++)
    if (c->neighbours->away[i].id == id) return c->neighbours->away[i].was_closing;
  return false;
}

uint64_t holt__neighbour_away_since(const struct holt_cluster *c, uint64_t id) {
  const struct holt__neighbours *all = c->neighbours;
  for (uint32_t i = 0; i < HOLT_RAFT_MEMBERS_MAX; i++)
    if (all->away[i].id == id) return all->away[i].since_ms;
  return all->began_ms;
}

static bool is_linked_name(struct holt_cluster *c, const char *name) {
  if (strcmp(name, c->node_name) == 0) return true;
  struct holt_link *link = holt_links_first(c->links);
  for (; link && !holt_link_is_client(link); link = holt_links_next(c->links, link))
    if (holt_link_is_up(link) && strcmp(holt_link_name(link), name) == 0) return true;
  return false;
}

void holt__neighbour_meet(struct holt_cluster *c, const char *name, const char *address) {
  if (address[0] == 0 || strcmp(address, c->address) == 0 || is_linked_name(c, name)) return;
  holt_links_meet(c->links, name, address);
}

/* --- Sending ------------------------------------------------------------------------------------------- */

void holt__neighbour_post(struct holt__neighbour *to, struct holt_writer *body) {
  holt_link_post(to->link, HOLT_WIRE_CLUSTER, holt_buf(body->data, body->len));
  holt_writer_free(body);
}

void holt__neighbour_post_id(struct holt__neighbour *to, uint8_t kind, uint64_t id) {
  struct holt_writer body = {0};
  holt_write_u8(&body, kind);
  holt_write_u64(&body, id);
  holt__neighbour_post(to, &body);
}

void holt__neighbour_forward(struct holt_cluster *c, uint8_t kind, const struct holt_reader *rest) {
  struct holt__neighbour *leader = c->leader ? holt__neighbour_by_id(c, c->leader) : NULL;
  if (!leader) return;
  struct holt_writer body = {0};
  holt_write_u8(&body, kind);
  holt_write_bytes(&body, rest->at, holt_reader_left(rest));
  holt__neighbour_post(leader, &body);
}

void holt__neighbour_refuse(struct holt__neighbour *to, const struct holt_err *err) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT__REFUSED);
  holt_write_text8(&body, holt_err_word(err->code));
  holt_write_text8(&body, err->message);
  holt__neighbour_post(to, &body);
}
