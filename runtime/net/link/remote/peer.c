/* peer.c - the handles by which the owner of the links knows them, and the notices that it gets for each.
 *
 * A peer leads to one link until it ends. HOLT_PEER_CLOSE follows on a later turn, and then it is freed. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/link/remote/remote_impl.h"

struct holt_peer {
  struct holt_links *links;
  struct holt_list node;      /* in `peers`, `of_clients` or `ended` */
  struct holt_list link_node; /* in link->peers */
  struct holt_link *link;     /* NULL once it has ended */
  uint64_t number;
  char *address;
  bool is_hidden;
  const struct holt__peer_ops *ops; /* NULL if its node has dialled this one */
  void *owner;
};

struct holt__peers {
  struct holt_list peers, of_clients, ended;
  struct holt_map by_number;
  struct holt_post reclaim; /* reports and frees the ended ones */
};

static void notify(struct holt_peer *peer, const struct holt_peer_notice *notice) {
  struct holt_links *links = peer->links;
  if (links->ops->on_peer != NULL && !peer->is_hidden) links->ops->on_peer(links->arg, peer, notice);
}

/* --- All peers ----------------------------------------------------------------------------------------- */

static void reclaim(void *arg) {
  struct holt__peers *peers = arg;
  for (struct holt_list *node; (node = holt_list_shift(&peers->ended)) != NULL;) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, node);
    notify(peer, &(struct holt_peer_notice){.event = HOLT_PEER_CLOSE});
    holt_map_remove(&peers->by_number, peer->number);
    if (peer->ops != NULL) peer->ops->on_free(peer->owner);
    free(peer->address);
    free(peer);
  }
}

void holt__peers_init(struct holt_links *links) {
  struct holt__peers *peers = links->peers = holt_alloc(sizeof *peers);
  holt_list_init(&peers->peers);
  holt_list_init(&peers->of_clients);
  holt_list_init(&peers->ended);
  holt_post_init(&peers->reclaim, reclaim, peers);
}

void holt__peers_free(struct holt_links *links) {
  reclaim(links->peers);
  holt_post_cancel(&links->peers->reclaim);
  holt_map_free(&links->peers->by_number);
  free(links->peers);
}

static struct holt_peer *peer_at(struct holt_links *links, struct holt_list *node) {
  for (;; node = node->next) {
    if (node == &links->peers->peers) node = links->peers->of_clients.next;
    if (node == &links->peers->of_clients) return NULL;
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, node);
    if (!peer->is_hidden) return peer;
  }
}

struct holt_peer *holt_links_first_peer(struct holt_links *links) {
  return peer_at(links, links->peers->peers.next);
}

struct holt_peer *holt_links_next_peer(struct holt_links *links, struct holt_peer *peer) {
  HOLT_ASSERT(peer->link != NULL);
  return peer_at(links, peer->node.next);
}

struct holt_peer *holt_links_find_peer(const struct holt_links *links, uint64_t number) {
  return holt_map_get(&links->peers->by_number, number);
}

/* --- One peer ------------------------------------------------------------------------------------------ */

struct holt_peer *holt__peer_new(struct holt_link *link, const char *address,
                                 const struct holt__peer_ops *ops, void *arg) {
  static uint64_t peers_made;
  struct holt__peers *peers = link->links->peers;
  struct holt_peer *peer = holt_alloc(sizeof *peer);
  *peer = (struct holt_peer){
      .links = link->links, .link = link, .number = ++peers_made, .ops = ops, .owner = arg};
  peer->address = holt_strdup(address);
  holt_list_push(link->is_client ? &peers->of_clients : &peers->peers, &peer->node);
  holt_map_set(&peers->by_number, peer->number, peer);
  holt_list_push(&link->peers, &peer->link_node);
  return peer;
}

void holt__peer_move(struct holt_peer *peer, struct holt_link *to) {
  holt_list_remove(&peer->link_node);
  peer->link = to;
  holt_list_push(&to->peers, &peer->link_node);
}

void holt__peer_end(struct holt_peer *peer) {
  struct holt_links *links = peer->links;
  if (peer->link == NULL) return;
  peer->link = NULL;
  holt_list_remove(&peer->link_node);
  holt_list_remove(&peer->node);
  holt_list_push(&links->peers->ended, &peer->node);
  if (peer->ops != NULL) peer->ops->on_end(peer->owner);
  holt_env_post(links->env, &links->peers->reclaim);
  if (*peer->address != '\0') /* the link may have lost its last peer that dials */
    holt_env_post(links->env, &links->remotes->away);
}

void holt__peer_tell(struct holt_peer *peer, const struct holt_peer_notice *notice) {
  if (peer->link != NULL) notify(peer, notice);
}

void holt__peer_set_address(struct holt_peer *peer, const char *address) {
  free(peer->address);
  peer->address = holt_strdup(address);
}

void holt__peer_hide(struct holt_peer *peer) {
  peer->is_hidden = true;
}

bool holt__peer_is_hidden(const struct holt_peer *peer) {
  return peer->is_hidden;
}

void *holt__peer_owner(const struct holt_peer *peer) {
  return peer->owner;
}

struct holt_link *holt__peer_link(const struct holt_peer *peer) {
  return peer->link;
}

struct holt_link *holt_peer_link(const struct holt_peer *peer) {
  return peer->link != NULL && !holt__link_is_ending(peer->link) ? peer->link : NULL;
}

uint64_t holt_peer_number(const struct holt_peer *peer) {
  return peer->number;
}

const char *holt_peer_address(const struct holt_peer *peer) {
  return peer->address;
}

const char *holt_peer_place(const struct holt_peer *peer) {
  const struct holt_link *link = peer->link;
  return link != NULL && link->conn != NULL ? holt__conn_stream(link->conn)->peer : "";
}

/* --- The peers of one link ----------------------------------------------------------------------------- */

struct holt_peer *holt__link_next_peer(const struct holt_link *link, const struct holt_peer *peer) {
  struct holt_list *node = peer == NULL ? link->peers.next : peer->link_node.next;
  return node == &link->peers ? NULL : HOLT_CONTAINER(node, struct holt_peer, link_node);
}

void holt__link_tell(struct holt_link *link, const struct holt_peer_notice *notice) {
  HOLT_LIST_EACH(&link->peers, node, next)
    holt__peer_tell(HOLT_CONTAINER(node, struct holt_peer, link_node), notice);
}

const char *holt_link_label(const struct holt_link *link) {
  if (link->name[0] != '\0' || holt_list_is_empty(&link->peers)) return link->name;
  return HOLT_CONTAINER(link->peers.next, struct holt_peer, link_node)->address;
}

bool holt__link_is_dialled(const struct holt_link *link) {
  HOLT_LIST_EACH(&link->peers, node, next)
    if (*HOLT_CONTAINER(node, struct holt_peer, link_node)->address != '\0') return true;
  return false;
}

bool holt__link_is_vacant(const struct holt_link *link) {
  if (link->name[0] != '\0' || holt_list_is_empty(&link->peers)) return false;
  const struct holt_peer *peer = holt__link_next_peer(link, NULL);
  if (peer->is_hidden) return true;
  return peer->ops != NULL && peer->ops->is_own(peer->owner);
}

/* Afterwards the link has no hidden peer. */
static void settle_hidden(struct holt_link *link) {
  bool has_peer = false;
  HOLT_LIST_EACH(&link->peers, node, next)
    has_peer |= !HOLT_CONTAINER(node, struct holt_peer, link_node)->is_hidden;
  HOLT_LIST_EACH(&link->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, link_node);
    if (peer->ops != NULL) peer->ops->on_found(peer->owner);
    if (!has_peer) peer->is_hidden = false;
    has_peer = true;
    if (peer->is_hidden) holt__peer_end(peer);
  }
}

void holt__peers_link_up(struct holt_link *link) {
  settle_hidden(link);
  if (holt_list_is_empty(&link->peers)) holt__peer_new(link, "", NULL, NULL);
  holt__link_tell(link, &(struct holt_peer_notice){.event = HOLT_PEER_PEERID});
  HOLT_LIST_EACH(&link->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, link_node);
    if (peer->ops != NULL) peer->ops->on_up(peer->owner);
  }
  holt__link_tell(link, &(struct holt_peer_notice){.event = HOLT_PEER_INITIALIZED});
}

void holt__peers_link_down(struct holt_link *link, const struct holt_err *err) {
  HOLT_LIST_EACH(&link->peers, node, next) {
    struct holt_peer *peer = HOLT_CONTAINER(node, struct holt_peer, link_node);
    if (peer->ops != NULL) peer->ops->on_down(peer->owner, err);
  }
}
