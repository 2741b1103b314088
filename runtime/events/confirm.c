/* confirm.c - a listener in a tree confirms what it has received and what it has dealt with: soon, after a
 * batch, and before it closes. */
#include "events/events_impl.h"

enum { CONFIRM_MS = 50 };

void holt__tree_name_put(uint8_t *at, struct holt_tree_name tree) {
  holt_put_u64(at, tree.boot);
  holt_put_u64(at + 8, tree.first);
}

static void confirm(struct holt_graft *graft) {
  uint8_t body[1 + HOLT_TREE_NAME_BYTES + 17] = {HOLT_GOSSIP_CONFIRM};
  uint64_t done = graft->received;
  if (!holt_list_is_empty(&graft->open))
    done = HOLT_CONTAINER(graft->open.next, struct holt_delivery, open)->event.sequence - 1;
  holt__tree_name_put(body + 1, graft->tree);
  body[1 + HOLT_TREE_NAME_BYTES] = (uint8_t)__builtin_ctzll(graft->own);
  holt_put_u64(body + 2 + HOLT_TREE_NAME_BYTES, graft->received);
  holt_put_u64(body + 10 + HOLT_TREE_NAME_BYTES, done);
  holt_edge_gossip(graft->parent->edge, holt_buf(body, sizeof body));
  graft->done_bytes = 0;
  graft->has_news = false;
}

void holt__grafts_confirm(void *arg) {
  struct holt_events *events = arg;
  HOLT_LIST_EACH(&events->trees.all, node, next) {
    struct holt_graft *graft = HOLT_CONTAINER(node, struct holt_graft, node);
    if (graft->has_news) confirm(graft);
  }
}

void holt__graft_confirm_soon(struct holt_events *events, struct holt_graft *graft) {
  if (graft->has_news) return;
  graft->has_news = true;
  if (!holt_timer_is_active(&events->trees.confirm)) holt_timer_start(&events->trees.confirm, CONFIRM_MS);
}

void holt__graft_done(struct holt_delivery *e) {
  struct holt_graft *graft = e->graft;
  e->graft = NULL;
  holt_list_remove(&e->open);
  graft->done_bytes += e->msg->len + HOLT_WIRE_HEADER;
  if (graft->done_bytes >= graft->batch_bytes)
    confirm(graft);
  else
    holt__graft_confirm_soon(e->events, graft);
}
