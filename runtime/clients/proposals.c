/* leaf_relay.c - a member proposes the operations of its clients, and passes their barriers.
 *
 * Each becomes an operation of the member (request.c), and so shares its window, its batches and its claims.
 * The entry names the client's session and number, under which it is applied once, whichever members have
 * proposed it.
 *
 * - Applied: ANSWER. The member refuses it (rules, size, max_objects): ANSWER, too, which says so.
 * - Its time is over before it was proposed, or too much is under way: AGAIN, and this try went nowhere.
 * - The member cannot tell any more what became of it: AGAIN, and the try stays open. */
#include <stdio.h>
#include <stdlib.h>

#include "cluster/client_impl.h"
#include "cluster/quota.h"

enum { RELAYS_MAX = 65536 }; /* of one client */
enum {
  RELAYED_BYTES_MAX = 64 << 20, /* of all clients; the member's own operations wait behind them */
  SHARE_BYTES = 8 << 10,        /* that one client may always have under way */
  RELAY_BYTES = 1 << 10,        /* what a relay counts beside its command, which bounds their number */
};
enum { PATIENCE_MS = 5000 }; /* for a session or a barrier */

struct relay {
  struct holt_list node;
  struct holt_cluster_request request;
  struct holt__leaf *leaf;
  uint64_t number; /* the client's seq or tag */
  size_t bytes;
  char name[]; /* of the first object */
};

static struct relay *relay_new(struct holt__leaf *leaf, holt_cluster_request_cb cb, uint64_t number,
                               struct holt_buf name, size_t bytes) {
  struct relay *relay = holt_alloc(sizeof *relay + name.len + 1);
  relay->request.cb = cb;
  relay->request.arg = relay;
  relay->leaf = leaf;
  relay->number = number;
  relay->bytes = RELAY_BYTES + bytes;
  if (name.len > 0) memcpy(relay->name, name.data, name.len);
  holt_list_push(&leaf->relays, &relay->node);
  leaf->relay_count++;
  leaf->relayed_bytes += relay->bytes;
  leaf->cluster->leaves->relayed_bytes += relay->bytes;
  return relay;
}

static void relay_free(struct relay *relay) {
  relay->leaf->relay_count--;
  relay->leaf->relayed_bytes -= relay->bytes;
  relay->leaf->cluster->leaves->relayed_bytes -= relay->bytes;
  holt_list_remove(&relay->node);
  free(relay);
}

void holt__relays_cancel(struct holt__leaf *leaf) {
  HOLT_LIST_EACH(&leaf->relays, at, next) {
    struct relay *relay = HOLT_CONTAINER(at, struct relay, node);
    holt__requests_drop(leaf->cluster, &relay->request, leaf->has_said_bye);
    relay_free(relay);
  }
}

/* --- Sessions ------------------------------------------------------------------------------------------ */

void holt__relay_tell_session(struct holt__leaf *leaf, int code, const char *words) {
  struct holt_writer *out = holt__leaf_record(leaf, HOLT__M_SESSION);
  holt_write_u64(out, leaf->session);
  holt_write_u8(out, (uint8_t)-code);
  if (words[0] != '\0') holt_write_bytes(out, words, strlen(words));
  holt__record_end(&leaf->channel);
}

static void on_opened(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)number;
  struct holt__leaf *leaf = ((struct relay *)arg)->leaf;
  struct holt_err err = {.code = code == 0 ? 0 : HOLT_EAGAIN};
  relay_free(arg);
  if (code == 0) leaf->session = holt_get_u64(answer.data);
  if (code == HOLT_ELIMIT)
    holt_err_set(&err, code, "the cluster has %d sessions of clients, the most there may be",
                 HOLT__ROSTER_MAX);
  if (code == HOLT_EINVAL) holt_err_set(&err, code, "another client has the id of this one");
  holt__relay_tell_session(leaf, err.code, err.message);
}

static bool on_open(struct holt__leaf *leaf, struct holt_reader *in) {
  struct holt_writer entry = {0};
  uint64_t id = holt_read_u64(in);
  if (in->failed || leaf->session != 0 || leaf->relay_count >= RELAYS_MAX) return false;
  holt_write_u8(&entry, HOLT__ENTRY_CLIENT_OPEN);
  holt_write_u64(&entry, id);
  holt_write_text8(&entry, holt_link_name(leaf->channel.link));
  struct relay *relay = relay_new(leaf, on_opened, 0, holt_buf(NULL, 0), entry.len);
  holt__requests_relay(leaf->cluster, &relay->request, holt_buf(entry.data, entry.len), holt_buf(NULL, 0),
                       PATIENCE_MS);
  holt_writer_free(&entry);
  return true;
}

/* --- Operations ---------------------------------------------------------------------------------------- */

static void send_answer(struct holt__leaf *leaf, uint64_t seq, int code, bool is_applied,
                        struct holt_buf answer) {
  struct holt_writer *out = holt__leaf_record(leaf, HOLT__M_ANSWER);
  holt_write_u64(out, seq);
  holt_write_u8(out, (uint8_t)-code);
  holt_write_u8(out, is_applied);
  if (answer.len > 0) holt_write_bytes(out, answer.data, answer.len);
  holt__record_end(&leaf->channel);
}

static void send_again(struct holt__leaf *leaf, uint64_t seq, bool was_tried) {
  struct holt_writer *out = holt__leaf_record(leaf, HOLT__M_AGAIN);
  holt_write_u64(out, seq);
  holt_write_u8(out, was_tried);
  holt__record_end(&leaf->channel);
}

static void describe(struct holt__leaf *leaf, const char *name) {
  const struct holt_object *object = holt_cluster_describe(leaf->cluster, name);
  if (!object) return;
  struct holt_writer *out = holt__leaf_record(leaf, HOLT__M_ABOUT);
  holt_write_text8(out, name);
  holt_write_u8(out, object->kind);
  if (object->options.len > 0) holt_write_bytes(out, object->options.data, object->options.len);
  holt__record_end(&leaf->channel);
}

/* The client cannot look up why the objects have refused. */
static void pass_answer(const struct relay *relay, struct holt_buf bytes) {
  struct holt_answer answer;
  struct holt_err err;
  bool is_error = holt_answer_read(&answer, bytes) == 0 && answer.type == HOLT_ANSWER_ERROR;
  if (is_error && answer.code == HOLT_EQUOTA) {
    holt_cluster_refusal(relay->leaf->cluster, &err);
    send_answer(relay->leaf, relay->number, err.code, true, holt_buf_text(err.message));
    return;
  }
  if (is_error) describe(relay->leaf, relay->name);
  send_answer(relay->leaf, relay->number, 0, true, bytes);
}

static void on_applied(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)number;
  struct relay *relay = arg;
  if (code == 0)
    pass_answer(relay, answer);
  else if (code == HOLT_ETOOLARGE) /* an earlier try was applied, and its answer was too long to keep */
    send_answer(relay->leaf, relay->number, HOLT_EUNKNOWN, true, answer);
  else
    send_again(relay->leaf, relay->number, code != HOLT_EBUSY && code != HOLT_ENOLEADER);
  relay_free(relay);
}

struct check {
  struct holt__leaf *leaf;
  struct holt_buf first;
  struct holt_err *err;
  int code;
};

static bool check_name(void *arg, struct holt_buf name) {
  struct check *check = arg;
  struct holt_cluster *c = check->leaf->cluster;
  const char *text = (const char *)name.data;
  size_t count = holt_collections_count(c->machine.collections);
  if (check->first.len == 0) check->first = name;
  if (count >= c->objects_max) {
    char whole[256];
    snprintf(whole, sizeof whole, "%.*s", (int)name.len, text);
    if (holt_collections_find(c->machine.collections, whole)) return true;
    check->code = holt_err_set(check->err, HOLT_ELIMIT,
                               "'%s' is not made: the cluster has %zu shared objects, the most there may be; "
                               "destroy those that are not needed, or raise the members' option max_objects",
                               whole, count);
  }
  return check->code == 0;
}

static int check_command(struct check *check, struct holt_buf command) {
  uint32_t most = check->leaf->cluster->config.entry_bytes_max;
  if (command.len >= most)
    return holt_err_set(check->err, HOLT_ETOOLARGE,
                        "too large: the member takes %u bytes; split it, or raise the option "
                        "cluster.max_entry_bytes (at most 7 MiB) on all members",
                        most);
  int rc = holt__border_check_command(check->leaf->cluster, check->leaf->channel.link, command, check->err);
  if (rc == HOLT_EDENIED) return rc;
  if (holt_command_names(command, check_name, check) != 0)
    return holt_err_set(check->err, HOLT_EINVAL, "the member does not know this operation; update its holt");
  return check->code;
}

static bool has_room(const struct holt__leaf *leaf, size_t bytes) {
  if (leaf->relayed_bytes + bytes <= SHARE_BYTES) return true;
  return leaf->relay_count < RELAYS_MAX && leaf->cluster->leaves->relayed_bytes < RELAYED_BYTES_MAX;
}

/* Whether a session is the client's own was checked when the leaf got it. */
static bool on_operation(struct holt__leaf *leaf, struct holt_reader *in) {
  struct holt_cluster *c = leaf->cluster;
  uint8_t head[HOLT__RELAYED_HEAD] = {HOLT__ENTRY_RELAYED};
  struct holt_buf numbers = holt_read_bytes(in, sizeof head - 1);
  uint32_t timeout_ms = holt_read_u32(in);
  bool is_claim = holt_read_u8(in) != 0;
  struct holt_buf command = holt__read_rest(in);
  if (in->failed) return false;
  memcpy(head + 1, numbers.data, numbers.len);
  uint64_t session = holt_get_u64(head + 1), seq = holt_get_u64(head + 9);
  struct holt_err err;
  struct check check = {.leaf = leaf, .err = &err};
  if (session == 0 || session != leaf->session || !has_room(leaf, command.len)) {
    send_again(leaf, seq, false);
  } else if (check_command(&check, command) != 0) {
    send_answer(leaf, seq, err.code, false, holt_buf_text(err.message));
  } else {
    struct relay *relay = relay_new(leaf, on_applied, seq, check.first, command.len);
    struct holt__op *op =
        holt__requests_relay(c, &relay->request, holt_buf(head, sizeof head), command, timeout_ms);
    if (is_claim) holt__claims_add(c, op);
  }
  return true;
}

/* --- Barriers ------------------------------------------------------------------------------------------ */

static void on_passed(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)answer;
  (void)number;
  struct relay *relay = arg;
  struct holt_writer *out = holt__leaf_record(relay->leaf, HOLT__M_READ);
  holt_write_u64(out, relay->number);
  holt_write_u8(out, (uint8_t)-code);
  holt__record_end(&relay->leaf->channel);
  relay_free(relay);
}

static bool on_barrier(struct holt__leaf *leaf, struct holt_reader *in) {
  uint64_t tag = holt_read_u64(in);
  if (in->failed || leaf->relay_count >= 2 * RELAYS_MAX) return false;
  holt_cluster_barrier(leaf->cluster, &relay_new(leaf, on_passed, tag, holt_buf(NULL, 0), 0)->request,
                       PATIENCE_MS);
  return true;
}

bool holt__relay_record(struct holt__leaf *leaf, uint8_t kind, struct holt_reader *in) {
  switch (kind) {
  case HOLT__C_OPEN:
    return on_open(leaf, in);
  case HOLT__C_OPERATION:
    return on_operation(leaf, in);
  case HOLT__C_BARRIER:
    return on_barrier(leaf, in);
  case HOLT__C_BYE:
    if (leaf->session != 0) holt__expiry_close(leaf->cluster, leaf->session);
    leaf->session = 0;
    leaf->has_said_bye = true;
    return true;
  default:
    return true;
  }
}
