/* proposals.c - a member proposes the operations of its clients, and passes their barriers.
 *
 * Each becomes an operation of the member, and so shares its window, its batches and its claims.
 * The entry names the client's session and number, under which it is applied once, whichever members have
 * proposed it.
 *
 * - Applied: ANSWER. The member refuses it (rules, size, max_objects): ANSWER, too, which says so.
 * - It has leased runs of a workflow: a RUN with the entries of each comes first, which saves a read.
 * - It is a swap: the member completes its command and its answer, see collections/swap.h.
 * - Its time is over before it was proposed, or too much is under way: AGAIN, and this try went nowhere.
 * - The member cannot tell any more what became of it: AGAIN, and the try stays open. */
#include <stdio.h>
#include <stdlib.h>

#include "consensus/cluster/quota.h"
#include "consensus/server/sessions/sessions_impl.h"
#include "net/link/rights.h"
#include "objects/collections/swap.h"
#include "objects/runs/open_run.h"
#include "objects/runs/runs.h"

enum {
  RELAYED_BYTES_MAX = 64 << 20, /* of all clients; the member's own operations wait behind them */
  SHARE_BYTES = 8 << 10,        /* that one client may always have under way */
  RELAY_BYTES = 1 << 10,        /* what a relay counts beside its command, which bounds their number */
};
enum { PATIENCE_MS = 5000 }; /* for a session or a barrier */

struct relay {
  struct holt_list node;
  struct holt_cluster_request request;
  struct holt__connection *conn;
  uint64_t number; /* the client's seq or tag */
  size_t bytes;
  struct holt_writer swap; /* The command, if it is a swap. */
  char name[];             /* of the first object */
};

static struct relay *relay_new(struct holt__connection *conn, holt_cluster_request_cb cb, uint64_t number,
                               struct holt_buf name, size_t bytes) {
  struct relay *relay = holt_alloc(sizeof *relay + name.len + 1);
  relay->request.cb = cb;
  relay->request.arg = relay;
  relay->conn = conn;
  relay->number = number;
  relay->bytes = RELAY_BYTES + bytes;
  if (name.len > 0) memcpy(relay->name, name.data, name.len);
  holt_list_push(&conn->relays, &relay->node);
  conn->relayed_bytes += relay->bytes;
  conn->server->relayed_bytes += relay->bytes;
  return relay;
}

static void relay_free(struct relay *relay) {
  relay->conn->relayed_bytes -= relay->bytes;
  relay->conn->server->relayed_bytes -= relay->bytes;
  holt_list_remove(&relay->node);
  holt_writer_free(&relay->swap);
  free(relay);
}

/* Sessions and barriers cannot be put off with AGAIN: a client that asks for too many is cut. */
static bool is_within_bounds(const struct holt__connection *conn) {
  return conn->relayed_bytes < 2 * (size_t)RELAYED_BYTES_MAX;
}

void holt__proposals_cancel(struct holt__connection *conn) {
  HOLT_LIST_EACH(&conn->relays, at, next) {
    struct relay *relay = HOLT_CONTAINER(at, struct relay, node);
    (conn->has_said_bye ? holt_cluster_cancel : holt_cluster_drop)(conn->server->end.cluster,
                                                                   &relay->request);
    relay_free(relay);
  }
}

/* --- Sessions ------------------------------------------------------------------------------------------ */

static void on_opened(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)number;
  struct holt__connection *conn = ((struct relay *)arg)->conn;
  struct holt_err err = {.code = code == 0 ? 0 : HOLT_EAGAIN};
  relay_free(arg);
  if (code == 0) conn->session = holt_get_u64(answer.data);
  if (code == HOLT_ELIMIT)
    holt_err_set(&err, code, "the cluster has %d sessions of clients, which is the limit",
                 HOLT_CLUSTER_SESSIONS_MAX);
  if (code == HOLT_EINVAL) holt_err_set(&err, code, "another client has the same id");
  holt_write_bytes(holt__answer(conn, HOLT__M_SESSION, conn->session, -err.code), err.message,
                   strlen(err.message));
}

static bool on_open(struct holt__connection *conn, struct holt_reader *in) {
  uint64_t id = holt_read_u64(in);
  if (in->failed || conn->session != 0 || !is_within_bounds(conn)) return false;
  struct relay *relay = relay_new(conn, on_opened, 0, holt_buf(NULL, 0), 0);
  holt_cluster_open_session(conn->server->end.cluster, &relay->request, id,
                            holt_link_name(conn->channel.link), PATIENCE_MS);
  return true;
}

static void on_bye(struct holt__connection *conn) {
  uint8_t session[8];
  holt_put_u64(session, conn->session);
  if (conn->session != 0)
    holt_cluster_close_sessions(conn->server->end.cluster, holt_buf(session, sizeof session));
  conn->session = 0;
  conn->has_said_bye = true;
}

/* --- Operations ---------------------------------------------------------------------------------------- */

static void send_answer(struct holt__connection *conn, uint64_t seq, int code, bool is_applied,
                        struct holt_buf answer) {
  holt_write_u8(holt__answer(conn, HOLT__M_ANSWER, seq, -code), is_applied);
  holt_channel_write(&conn->channel, answer);
}

static void describe(struct holt__connection *conn, const char *name) {
  const struct holt_object *object = holt_cluster_describe(conn->server->end.cluster, name);
  if (!object) return;
  struct holt_writer *out = holt__to_client(conn, HOLT__M_ABOUT);
  holt_write_text8(out, name);
  holt_write_u8(out, object->kind);
  if (object->options.len > 0) holt_write_bytes(out, object->options.data, object->options.len);
}

static void send_runs(const struct relay *relay, struct holt_answer *answer) {
  struct holt__connection *conn = relay->conn;
  struct holt_server *s = conn->server;
  for (struct holt_result result; holt_answer_next(answer, &result) == 0;) {
    struct holt_leased_run run;
    if (!result.has_value) continue;
    if (!holt_leased_run_find(holt_cluster_collections(s->end.cluster), relay->name, &result, &run)) continue;
    if (holt__connection_is_choked(conn)) return;
    if (!holt_link_may(conn->channel.link, HOLT_MAY_READ, run.map->name, strlen(run.map->name))) return;
    s->run.len = 0;
    holt_write_u64(&s->run, run.fence);
    if (holt_open_run_write(run.map, run.id, &s->run))
      holt_write_bytes(holt__to_client(conn, HOLT__M_RUN), s->run.data, s->run.len);
  }
}

static const struct holt_object *first_object(const struct relay *relay) {
  return holt_collections_find(holt_cluster_collections(relay->conn->server->end.cluster), relay->name);
}

/* Fill in the guard of a swap, and return the command to propose. Any other command stays as it is. */
static struct holt_buf complete_swap(struct relay *relay, struct holt_buf command) {
  struct holt_swap swap;
  if (!holt_swap_read(&swap, HOLT_CLUSTER_MODEL, command)) return command;
  holt_write_bytes(&relay->swap, command.data, command.len);
  if (swap.guard_at != 0)
    holt_put_u64(relay->swap.data + swap.guard_at, holt_swap_guard(first_object(relay), swap.key));
  return holt_buf(relay->swap.data, relay->swap.len);
}

/* The member has applied the swap, so the value that it finds is no older than the one that refused it. */
static void send_swap_refusal(const struct relay *relay) {
  struct holt_swap swap;
  struct holt_writer answer = {0};
  bool is_swap = holt_swap_read(&swap, HOLT_CLUSTER_MODEL, holt_buf(relay->swap.data, relay->swap.len));
  HOLT_ASSERT(is_swap);
  holt_swap_write_refusal(&answer, first_object(relay), swap.key);
  send_answer(relay->conn, relay->number, 0, true, holt_buf(answer.data, answer.len));
  holt_writer_free(&answer);
}

/* The client cannot look up why the objects have refused. */
static void pass_answer(const struct relay *relay, struct holt_buf bytes) {
  struct holt_answer answer;
  struct holt_err err;
  bool is_read = holt_answer_read(&answer, bytes) == 0;
  bool is_error = is_read && answer.type == HOLT_ANSWER_ERROR;
  bool is_bounded = is_error && answer.bounded.len > 0;
  if (is_error && answer.code == HOLT_EQUOTA && !is_bounded) {
    holt_cluster_refusal(relay->conn->server->end.cluster, &err);
    send_answer(relay->conn, relay->number, err.code, true, holt_buf_text(err.message));
    return;
  }
  if (is_read && answer.type == HOLT_ANSWER_CONFLICT && relay->swap.len > 0) {
    send_swap_refusal(relay);
    return;
  }
  if (is_error && !is_bounded) describe(relay->conn, relay->name);
  bool wants_runs = holt_workflow_of_queue(relay->name).len > 0;
  if (wants_runs && is_read && answer.type == HOLT_ANSWER_DONE) send_runs(relay, &answer);
  send_answer(relay->conn, relay->number, 0, true, bytes);
}

static void on_applied(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)number;
  struct relay *relay = arg;
  if (code == 0)
    pass_answer(relay, answer);
  else if (code == HOLT_ETOOLARGE) /* an earlier try was applied, and its answer was too long to keep */
    send_answer(relay->conn, relay->number, HOLT_EUNKNOWN, true, answer);
  else
    holt__answer(relay->conn, HOLT__M_AGAIN, relay->number, code != HOLT_EBUSY && code != HOLT_ENOLEADER);
  relay_free(relay);
}

struct check {
  struct holt__connection *conn;
  struct holt_buf first;
  struct holt_err err;
};

static bool check_name(void *arg, struct holt_buf name) {
  struct check *check = arg;
  struct holt_server *s = check->conn->server;
  struct holt_collections *collections = holt_cluster_collections(s->end.cluster);
  size_t count = holt_collections_count(collections);
  char text[256];
  if (check->first.len == 0) check->first = name;
  if (count < s->objects_max) return true;
  snprintf(text, sizeof text, "%.*s", (int)name.len, (const char *)name.data);
  if (holt_collections_find(collections, text)) return true;
  holt_err_set(&check->err, HOLT_ELIMIT,
               "'%s' is not made: the cluster has %zu shared objects, which is the limit; "
               "destroy those that are not needed, or raise the members' option max_objects",
               text, count);
  return false;
}

/* A client does not know the cluster's version. */
static int check_version(struct holt_cluster *cluster, struct holt_buf command, struct holt_err *err) {
  if (holt_collections_version(holt_cluster_collections(cluster)) == HOLT_COLLECTIONS_VERSION) return 0;
  return holt_cluster_knows(cluster, holt_command_version(HOLT_CLUSTER_MODEL, command), err);
}

static int check_command(struct check *check, struct holt_cluster_op *op) {
  struct holt_buf command = op->command;
  struct holt__connection *conn = check->conn;
  int rc = holt_cluster_check_command(conn->server->end.cluster, conn->channel.link, command, &check->err);
  if (rc != 0) return rc;
  op->class = holt_command_names(HOLT_CLUSTER_MODEL, command, check_name, check);
  if (op->class == HOLT_COMMAND_SHAREABLE && !op->may_share) op->class = HOLT_COMMAND_PLAIN;
  if (op->class == HOLT_COMMAND_INVALID)
    return holt_err_set(&check->err, HOLT_EINVAL, "the member does not know this operation; update its holt");
  if (check->err.code != 0) return check->err.code;
  return check_version(conn->server->end.cluster, command, &check->err);
}

static bool has_room(const struct holt__connection *conn, size_t bytes) {
  const struct holt_server *s = conn->server;
  if (conn->relayed_bytes + bytes <= SHARE_BYTES) return true;
  return s->relayed_bytes < RELAYED_BYTES_MAX &&
         s->relayed_bytes < holt_cluster_write_bytes_max(s->end.cluster);
}

/* Whether a session is the client's own was checked when the connection got it. */
static bool on_operation(struct holt__connection *conn, struct holt_reader *in) {
  struct holt_cluster_op op = {.session = holt_read_u64(in)};
  op.seq = holt_read_u64(in);
  op.low = holt_read_u64(in);
  op.timeout_ms = holt_read_u32(in);
  uint8_t flags = holt_read_u8(in);
  op.is_claim = flags & HOLT__IS_CLAIM;
  op.may_share = flags & HOLT__MAY_SHARE;
  op.command = holt_read_rest(in);
  if (in->failed) return false;
  struct check check; /* Zeroing its long message would take a twentieth of a small write's time. */
  check.conn = conn;
  check.first = holt_buf(NULL, 0);
  check.err.code = 0;
  check.err.message[0] = '\0';
  bool is_taken = op.session != 0 && op.session == conn->session && has_room(conn, op.command.len);
  int rc = is_taken ? check_command(&check, &op) : HOLT_EAGAIN;
  if (rc == HOLT_EAGAIN) {
    holt__answer(conn, HOLT__M_AGAIN, op.seq, false);
  } else if (rc != 0) {
    send_answer(conn, op.seq, check.err.code, false, holt_buf_text(check.err.message));
  } else {
    struct relay *relay = relay_new(conn, on_applied, op.seq, check.first, op.command.len);
    op.command = complete_swap(relay, op.command);
    holt_cluster_relay(conn->server->end.cluster, &relay->request, &op);
  }
  return true;
}

/* --- Barriers ------------------------------------------------------------------------------------------ */

static void on_passed(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)answer;
  (void)number;
  struct relay *relay = arg;
  holt__answer(relay->conn, HOLT__M_READ, relay->number, -code);
  relay_free(relay);
}

static bool on_barrier(struct holt__connection *conn, struct holt_reader *in) {
  uint64_t tag = holt_read_u64(in);
  if (in->failed || !is_within_bounds(conn)) return false;
  holt_cluster_barrier(conn->server->end.cluster,
                       &relay_new(conn, on_passed, tag, holt_buf(NULL, 0), 0)->request, PATIENCE_MS);
  return true;
}

bool holt__proposals_record(struct holt__connection *conn, uint8_t kind, struct holt_reader *in) {
  if (kind == HOLT__C_OPEN) return on_open(conn, in);
  if (kind == HOLT__C_OPERATION) return on_operation(conn, in);
  if (kind == HOLT__C_BARRIER) return on_barrier(conn, in);
  if (kind == HOLT__C_BYE) on_bye(conn);
  return true;
}
