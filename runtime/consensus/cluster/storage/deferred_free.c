/* deferred_free.c - what was replaced is freed a piece a turn: a state of a gigabyte takes seconds to free.
 *
 * Old machines and frozen states wait in a list; a post of its own works on the first of them, whether there
 * is a cluster at the time or not. */
#include <stdlib.h>

#include "consensus/cluster/storage/storage_impl.h"

struct holt__deferred {
  struct holt_list garbage;
  struct holt_post post;
};

struct garbage {
  struct holt_list node;
  struct holt_collections *collections; /* one of the two */
  struct holt_frozen *frozen;
};

/* These two return whether more is left to free. */
static bool free_some(struct garbage *item) {
  return item->collections ? holt_collections_free_some(item->collections)
                           : holt_frozen_free_some(item->frozen);
}

static bool free_slice(struct holt_cluster *c) {
  if (holt_list_is_empty(&c->deferred->garbage)) return false;
  struct garbage *item = HOLT_CONTAINER(c->deferred->garbage.next, struct garbage, node);
  /* The analyser does not see that a removed node is out of the ring.
   * NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  if (free_some(item)) return true;
  holt_list_remove(&item->node);
  free(item);
  return !holt_list_is_empty(&c->deferred->garbage);
}

static void on_post(void *arg) {
  struct holt_cluster *c = arg;
  if (free_slice(c)) holt_env_post(c->env, &c->deferred->post);
}

static void add(struct holt_cluster *c, struct holt_collections *collections, struct holt_frozen *frozen) {
  struct garbage *item = holt_alloc(sizeof *item);
  item->collections = collections;
  item->frozen = frozen;
  holt_list_push(&c->deferred->garbage, &item->node);
  if (!c->is_closed) holt_env_post(c->env, &c->deferred->post);
}

void holt__deferred_init(struct holt_cluster *c) {
  c->deferred = holt_alloc(sizeof *c->deferred);
  holt_list_init(&c->deferred->garbage);
  holt_post_init(&c->deferred->post, on_post, c);
}

void holt__deferred_free(struct holt_cluster *c) {
  while (free_slice(c)) continue;
  free(c->deferred);
}

void holt__deferred_stop(struct holt_cluster *c) {
  holt_post_cancel(&c->deferred->post);
}

void holt__defer_collections(struct holt_cluster *c, struct holt_collections *collections) {
  add(c, collections, NULL);
}

void holt__defer_machine(struct holt_cluster *c, struct holt__machine *machine) {
  if (machine->collections) add(c, machine->collections, NULL);
  machine->collections = NULL;
  holt__machine_free(machine);
}

void holt__defer_freeze(struct holt_cluster *c, struct holt__freeze *freeze) {
  if (freeze->frozen) add(c, NULL, freeze->frozen);
  freeze->frozen = NULL;
  holt__freeze_close(freeze);
}
