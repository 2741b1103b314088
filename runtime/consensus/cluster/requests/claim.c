/* claim.c - operations that take an item of a queue, for which several members may compete.
 *
 * Every member with an idle worker asks for a new job at once, so no job waits for a particular member. The
 * leader appends only as many of these claims as the queue has items.
 *
 * - The claims of one turn go to the leader in a CLAIM message, under their numbers in this node's session.
 * - The leader proposes a claim while the queue has more items than accepted claims that are not applied yet.
 *   From then on it is an operation like any other. For a reserve, the jobs of held tenants do not count.
 * - It answers the others with DECLINED and the last index of its log. Such an operation is refused once this
 *   node has applied that index: its caller then sees why, and does not spin.
 * - The leader has applied less than the sender: it cannot judge, and proposes every claim.
 * - The receiver does not lead, or cannot propose now: DECLINED has the index 0, and outbox.c proposes the
 *   operations. It also does so when a message is lost or the leader changes. */
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/requests/requests_impl.h"

enum { CLAIMS_MAX = 256, CLAIMS_BYTES = 32 << 10 }; /* the limits of one message */

/* A claim that this leader has proposed. */
struct accepted {
  struct holt_list node;
  uint64_t index, queue; /* queue: the hash of its name */
};

void holt__claims_init(struct holt_cluster *c) {
  holt_list_init(&c->requests->claims.unsent);
  holt_list_init(&c->requests->claims.declined);
  holt_list_init(&c->requests->claims.accepted);
}

bool holt__claims_fit(const struct holt_cluster *c, uint64_t seq) {
  const struct holt__op *op = holt_map_get(&c->requests->op_by_seq, seq);
  HOLT_ASSERT(op != NULL);
  return op->code == 0 && op->len <= CLAIMS_BYTES;
}

void holt__claims_add(struct holt_cluster *c, uint64_t seq) {
  struct holt__op *op = holt_map_get(&c->requests->op_by_seq, seq);
  holt_list_remove(&op->queue);
  holt_list_push(&c->requests->claims.unsent, &op->queue);
}

/* --- The leader ---------------------------------------------------------------------------------------- */

static uintptr_t count_of(const struct holt_cluster *c, uint64_t queue) {
  return (uintptr_t)holt_map_get(&c->requests->claims.counts, queue);
}

static void set_count(struct holt_cluster *c, uint64_t queue, uintptr_t count) {
  if (count > 0) /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map holds numbers */
    holt_map_set(&c->requests->claims.counts, queue, (void *)count);
  else
    holt_map_remove(&c->requests->claims.counts, queue);
}

static void forget_accepted(struct holt_cluster *c, uint64_t up_to) {
  HOLT_LIST_EACH(&c->requests->claims.accepted, at, next) {
    struct accepted *claim = HOLT_CONTAINER(at, struct accepted, node);
    if (claim->index > up_to) return;
    set_count(c, claim->queue, count_of(c, claim->queue) - 1);
    holt_list_remove(at);
    free(claim);
  }
}

void holt__claims_free(struct holt_cluster *c) {
  forget_accepted(c, UINT64_MAX);
  holt_map_free(&c->requests->claims.counts);
}

static bool copy_name(void *arg, struct holt_buf name) {
  char *out = arg;
  memcpy(out, name.data, name.len);
  out[name.len] = 0;
  return false;
}

/* Whether the queue may have an item for this claim, which is then counted under `*queue`. A command for an
 * object of another kind is accepted: applying it gives the error. */
static bool accept_claim(struct holt_cluster *c, const struct holt_raft_entry *entry, bool is_behind,
                         uint64_t *queue) {
  char name[256] = "";
  struct holt_buf command = holt__entry_command(holt_buf(entry->data, entry->len));
  bool is_valid = holt_command_names(HOLT_CLUSTER_MODEL, command, copy_name, name) != HOLT_COMMAND_INVALID;
  const struct holt_object *object = holt_collections_find(c->machine.collections, name);
  *queue = holt_hash_bytes(1, name, strlen(name));
  uintptr_t count = count_of(c, *queue);
  bool is_empty = !object || (object->kind == HOLT_KIND_QUEUE &&
                              holt_queue_items_for(c->machine.collections, object, command) <= count);
  if (is_valid && is_empty && !is_behind) return false;
  set_count(c, *queue, count + 1);
  return true;
}

static uint64_t last_index(const struct holt_cluster *c) {
  struct holt_raft_status status;
  holt_raft_status(c->raft, &status);
  return status.last;
}

/* Propose the claims that may get an item, and add the numbers of the others to `declined`. Returns the last
 * index of the log; 0: nothing was proposed, for another reason than an empty queue. */
static uint64_t decide(struct holt_cluster *c, const struct holt_raft_entry *claims, size_t count,
                       uint64_t sender_applied, struct holt_writer *declined) {
  struct holt__requests *r = c->requests;
  struct holt_raft_entry entries[CLAIMS_MAX];
  uint64_t queues[CLAIMS_MAX], before = last_index(c);
  size_t taken = 0;
  bool is_same_log = r->claims.accepted_term == c->term && r->claims.accepted_as == c->self;
  forget_accepted(c, is_same_log ? c->machine.applied : UINT64_MAX);
  r->claims.accepted_as = c->self;
  r->claims.accepted_term = c->term;
  for (size_t i = 0; i < count; i++) {
    if (accept_claim(c, &claims[i], c->machine.applied < sender_applied, &queues[taken]))
      entries[taken++] = claims[i];
    else
      holt_write_u64(declined, claims[i].seq);
  }
  if (taken == 0) return before;
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_PROPOSE, .entries = entries, .count = taken};
  holt__cluster_step(c, &event);
  uint64_t last = c->raft ? last_index(c) : before;
  for (size_t i = 0; i < taken; i++) {
    if (last == before) {
      set_count(c, queues[i], count_of(c, queues[i]) - 1);
      continue;
    }
    struct accepted *claim = holt_alloc(sizeof *claim);
    claim->index = before + 1 + i;
    claim->queue = queues[i];
    holt_list_push(&r->claims.accepted, &claim->node);
  }
  return last == before ? 0 : last;
}

/* The claims of a message as entries that borrow from it. Returns how many; 0: it is malformed. */
static size_t read_claims(struct holt_reader *in, uint64_t client, struct holt_raft_entry *claims) {
  uint64_t low = holt_read_u64(in);
  size_t count = 0;
  while (holt_reader_left(in) > 0 && count < CLAIMS_MAX) {
    uint64_t seq = holt_read_u64(in);
    struct holt_buf data = holt_read_bytes(in, holt_read_u16(in));
    if (in->failed || holt__entry_command(data).len == 0) return 0;
    claims[count++] = (struct holt_raft_entry){.type = HOLT_RAFT_COMMAND,
                                               .client = client,
                                               .seq = seq,
                                               .low = low,
                                               .data = data.data,
                                               .len = (uint32_t)data.len};
  }
  return holt_reader_left(in) == 0 ? count : 0;
}

static bool may_decide(struct holt_cluster *c, const struct holt__neighbour *from,
                       const struct holt_raft_entry *claims, size_t count) {
  if (c->state != STATE_MEMBER || !holt_cluster_is_leader(c)) return false;
  if (!from) return true;
  if (from->cluster_id != c->cluster_id) return false;
  if (holt__rights_are_full(from)) return true;
  for (size_t i = 0; i < count; i++)
    if (!holt__rights_allow_entry(c, from, &claims[i])) return false;
  return true;
}

void holt__claims_on_claim(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in) {
  struct holt_raft_entry claims[CLAIMS_MAX];
  uint64_t client = holt_read_u64(in), applied = holt_read_u64(in), index = 0;
  size_t count = read_claims(in, client, claims);
  struct holt_writer reply = {0};
  holt_write_u8(&reply, HOLT__DECLINED);
  holt_write_u64(&reply, client);
  holt_write_u64(&reply, 0);
  size_t head_len = reply.len;
  if (may_decide(c, from, claims, count)) index = decide(c, claims, count, applied, &reply);
  holt_put_u64(reply.data + head_len - 8, index);
  if (index == 0) reply.len = head_len;
  for (size_t i = 0; index == 0 && i < count; i++) holt_write_u64(&reply, claims[i].seq);
  if (from && reply.len > head_len) {
    holt__neighbour_post(from, &reply);
    return;
  }
  struct holt_reader own = holt_reader(holt_buf(reply.data + 1, reply.len - 1));
  holt__claims_on_declined(c, &own);
  holt_writer_free(&reply);
}

/* --- The member that claims ---------------------------------------------------------------------------- */

void holt__claims_on_declined(struct holt_cluster *c, struct holt_reader *in) {
  struct holt__requests *r = c->requests;
  uint64_t client = holt_read_u64(in), index = holt_read_u64(in);
  while (client == r->client && holt_reader_left(in) >= 8) {
    struct holt__op *op = holt_map_get(&r->op_by_seq, holt_read_u64(in));
    if (!op || op->is_answered || !op->is_claimed || op->tries_open == 0) continue;
    op->is_claimed = false;
    op->is_oldest = false;                                      /* Without an entry it releases no answers. */
    if (--op->tries_open > 0 || op->place != OP_SENT) continue; /* it is being proposed again */
    op->declined_at = index;
    holt__outbox_remove(c, op);
    holt_list_push(index > 0 ? &r->claims.declined : &r->unsent, &op->queue);
    holt_cluster_stir(c);
  }
}

static void end_declined(struct holt_cluster *c) {
  static const uint8_t REFUSED[] = {HOLT_ANSWER_DONE, 1, 0, 0, 0, 0}; /* one result, without a value */
  while (!holt_list_is_empty(&c->requests->claims.declined)) {
    struct holt__op *op = HOLT_CONTAINER(c->requests->claims.declined.next, struct holt__op, queue);
    if (c->machine.applied < op->declined_at) return;
    holt__op_end(c, op, 0, holt_buf(REFUSED, sizeof REFUSED));
  }
}

static bool may_claim(struct holt_cluster *c) {
  return holt_cluster_is_ready(c) && c->requests->is_session_open &&
         (c->leader == c->self || holt__neighbour_by_id(c, c->leader));
}

/* Send one message with the first claims that wait. False: outbox.c has to propose the first one. */
static bool send_claims(struct holt_cluster *c) {
  uint64_t low = holt__outbox_lowest(c);
  struct holt_writer body = {0};
  size_t count = 0;
  holt_write_u8(&body, HOLT__CLAIM);
  holt_write_u64(&body, c->requests->client);
  holt_write_u64(&body, c->machine.applied);
  holt_write_u64(&body, low);
  HOLT_LIST_EACH(&c->requests->claims.unsent, at, next) {
    struct holt__op *op = HOLT_CONTAINER(at, struct holt__op, queue);
    if (count == CLAIMS_MAX || body.len >= CLAIMS_BYTES || !holt__outbox_admit(c, op, low)) break;
    op->is_claimed = true;
    holt_write_u64(&body, op->seq);
    holt_write_u16(&body, (uint16_t)op->len);
    holt_write_bytes(&body, op->command, op->len);
    count++;
  }
  if (count > 0 && c->leader != c->self) {
    holt__neighbour_post(holt__neighbour_by_id(c, c->leader), &body);
    return true;
  }
  struct holt_reader own = holt_reader(holt_buf(body.data + 1, body.len - 1));
  if (count > 0) holt__claims_on_claim(c, NULL, &own);
  holt_writer_free(&body);
  return count > 0;
}

void holt__claims_turn(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  while (!holt_list_is_empty(&r->claims.unsent))
    if (!may_claim(c) || !send_claims(c)) holt_list_push(&r->unsent, holt_list_shift(&r->claims.unsent));
  end_declined(c);
}

void holt_cluster_claim(struct holt_cluster *c, struct holt_cluster_request *request, struct holt_buf command,
                        uint64_t timeout_ms) {
  holt_cluster_submit(c, request, command, timeout_ms);
  if (holt__claims_fit(c, request->number)) c->backend->claim(c, request->number);
}
