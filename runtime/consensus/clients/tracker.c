/* tracker.c - see tracker.h. */
#include "consensus/clients/tracker.h"

#include "consensus/clients/client_impl.h"
#include "net/link/metrics.h"
#include "objects/collections/written_keys.h"

static struct holt_tracker *tracker_of(struct holt_list *node) {
  return HOLT_CONTAINER(node, struct holt_tracker, node);
}

void holt_tracker_start(struct holt_tracker *tracker, struct holt_client *client) {
  tracker->client = client;
  holt_list_push(&client->trackers, &tracker->node);
}

void holt_tracker_stop(struct holt_tracker *tracker) {
  if (tracker->client == NULL) return;
  tracker->client = NULL;
  tracker->is_unbroken = false;
  holt_list_remove(&tracker->node);
  holt_tree_clear(&tracker->sent);
  holt_writer_free(&tracker->written);
}

bool holt_tracker_arm(struct holt_tracker *tracker) {
  tracker->is_unbroken = tracker->client != NULL && tracker->client->has_contact;
  return tracker->is_unbroken;
}

uint64_t holt_tracker_seen(const struct holt_tracker *tracker) {
  return tracker->client != NULL ? tracker->client->seen : 0;
}

uint64_t holt_tracker_mark(const struct holt_tracker *tracker) {
  return tracker->is_unbroken && tracker->client->is_marked ? tracker->client->mark : 0;
}

bool holt_tracker_is_durable(const struct holt_tracker *tracker) {
  return tracker->client != NULL && tracker->client->loyalty_ms != 0;
}

/* A process that has left its cluster and joined again has another id. */
uint64_t holt_tracker_boot(const struct holt_tracker *tracker) {
  if (!tracker->is_unbroken) return 0;
  return holt_link_boot(tracker->client->channel.link) ^ tracker->client->view.member;
}

void holt__trackers_check(struct holt_client *c) {
  bool had_contact = c->has_contact;
  c->has_contact = c->leader != 0;
  HOLT_LIST_EACH(&c->trackers, at, next) {
    struct holt_tracker *tracker = tracker_of(at);
    if (!c->has_contact) tracker->is_unbroken = false;
    uint64_t heard_ms = tracker->is_unbroken ? holt_link_heard_ms(c->channel.link) : 0;
    if (heard_ms > tracker->heard_ms) tracker->heard_ms = heard_ms;
    if (had_contact != c->has_contact) tracker->wake(tracker->arg);
  }
}

/* Big-endian, so that the tree has the oldest write first. */
static struct holt_buf key_of(uint8_t bytes[8], uint64_t number) {
  holt_put_u64(bytes, __builtin_bswap64(number));
  return holt_buf(bytes, 8);
}

void holt__trackers_sent(struct holt_client *c, const struct holt_cluster_op *op) {
  HOLT_LIST_EACH(&c->trackers, at, next) {
    struct holt_tree *sent = &tracker_of(at)->sent;
    for (struct holt_item *old; (old = holt_tree_first(sent)) != NULL && old->revision < op->low;)
      holt_item_drop(holt_tree_remove(sent, holt_item_key(old)));
    uint8_t bytes[8];
    struct holt_writer keys = {0};
    holt_written_keys(HOLT_CLUSTER_MODEL, op->command, tracker_of(at)->name, &keys);
    if (keys.len == 0) continue;
    struct holt_item *item = holt_item_new(key_of(bytes, op->seq), holt_buf(keys.data, keys.len), op->seq);
    holt_item_drop(holt_tree_put(sent, item));
    holt_writer_free(&keys);
  }
}

void holt__trackers_answered(struct holt_client *c, uint64_t number, struct holt_buf bytes) {
  HOLT_LIST_EACH(&c->trackers, at, next) {
    struct holt_tracker *tracker = tracker_of(at);
    uint8_t key[8];
    struct holt_answer answer;
    struct holt_item *item = holt_tree_remove(&tracker->sent, key_of(key, number));
    if (item != NULL && holt_answer_read(&answer, bytes) == 0 && answer.type == HOLT_ANSWER_DONE) {
      for (struct holt_result result; holt_answer_next(&answer, &result) == 0;) continue;
      holt_write_u64(&tracker->written, holt_answer_revision(&answer));
      holt_write_u32(&tracker->written, item->value_len);
      holt_write_bytes(&tracker->written, holt_item_value(item).data, item->value_len);
      tracker->wake(tracker->arg);
    }
    holt_item_drop(item);
  }
}

void holt__trackers_free(struct holt_client *c) {
  HOLT_LIST_EACH(&c->trackers, at, next) {
    holt_tracker_stop(tracker_of(at));
  }
}
