/* clash.c - see clash.h.
 *
 * numbers[HOLT__ID_USE] has the flag HAS_UNNAMED. Its other bits are the lowest id of digits plus 1, or 0. */
#include "objects/jobs/clash.h"

#include "objects/jobs/index/index.h"

#define HAS_UNNAMED (UINT64_C(1) << 62)

void holt_collections_on_id_clash(struct holt_collections *c, holt_id_clash_cb cb, void *arg) {
  holt__queues(c)->on_id_clash = cb;
  holt__queues(c)->id_clash_arg = arg;
}

static void note(struct holt__run *run, struct holt_object *queue, uint64_t use) {
  struct holt_collections *c = run->c;
  if (c->version < 5) return;
  if (use != queue->numbers[HOLT__ID_USE]) {
    queue->numbers[HOLT__ID_USE] = use;
    holt__run_changed(run, queue);
  }
  bool has_both_sorts = use > HAS_UNNAMED;
  const struct holt__queues *queues = holt__queues(c);
  if (!has_both_sorts || !queues->on_id_clash) return;
  uint64_t lowest = use - HAS_UNNAMED - 1;
  if (lowest < queue->tail && holt__flow_clash(queue))
    queues->on_id_clash(queues->id_clash_arg, queue->name, lowest);
}

void holt__clash_note_unnamed(struct holt__run *run, struct holt_object *queue) {
  note(run, queue, queue->numbers[HOLT__ID_USE] | HAS_UNNAMED);
}

void holt__clash_note_digits(struct holt__run *run, struct holt_object *queue, uint64_t id) {
  uint64_t use = queue->numbers[HOLT__ID_USE], known = use & ~HAS_UNNAMED;
  if (known == 0 || id < known) use = (use & HAS_UNNAMED) | (id + 1);
  note(run, queue, use);
}
