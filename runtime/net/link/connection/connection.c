/* connection.c - the set of connections, and how each begins.
 *
 * A connection that came in and exceeds a limit (core/ingress.h) gets a refusal, if its stream takes that at
 * once, and is closed. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/link/connection/connection_impl.h"

/* --- The set ------------------------------------------------------------------------------------------- */

static void free_conn(struct holt_conn *conn) {
  HOLT_ASSERT(conn->state == HOLT_CONN_CLOSED);
  holt_list_remove(&conn->node);
  holt_writer_free(&conn->in);
  holt_writer_free(&conn->control);
  holt__bulk_free(&conn->bulk);
  holt__payloads_free(&conn->payloads);
  conn->owner_ops->on_free(conn->owner);
  free(conn);
}

static void reclaim(void *arg) {
  struct holt__conns *conns = arg;
  HOLT_LIST_EACH(&conns->closed, node, next) free_conn(HOLT_CONTAINER(node, struct holt_conn, node));
}

static void flush(void *links) {
  holt_links_flush(links);
}

void holt__conns_init(struct holt_links *links) {
  const struct holt_links_config *config = &links->config;
  struct holt__conns *conns = links->conns = holt_alloc(sizeof *conns);
  holt_list_init(&conns->open);
  holt_list_init(&conns->dirty);
  holt_list_init(&conns->closed);
  holt_post_init(&conns->flush, flush, links);
  holt_post_init(&conns->reclaim, reclaim, conns);
  struct holt_ingress_config limits = {.connections_max = config->max_connections,
                                       .connections_host_max = config->max_connections_per_host,
                                       .handshakes_max = config->max_handshakes,
                                       .handshakes_host_max = config->max_handshakes_per_host,
                                       .rate = config->handshake_rate,
                                       .host_rate = config->handshake_rate_per_host};
  holt__ingress_init(&conns->ingress, &limits, holt_env_now_ms(links->env));
}

void holt__conns_free(struct holt_links *links) {
  struct holt__conns *conns = links->conns;
  HOLT_ASSERT(holt_list_is_empty(&conns->open));
  reclaim(conns);
  holt_post_cancel(&conns->reclaim);
  holt_post_cancel(&conns->flush);
  holt__ingress_free(&conns->ingress);
  holt_writer_free(&conns->out);
  free(conns);
}

struct holt_conn *holt__conns_next(const struct holt_links *links, const struct holt_conn *conn) {
  struct holt_list *node = conn == NULL ? links->conns->open.next : conn->node.next;
  return node == &links->conns->open ? NULL : HOLT_CONTAINER(node, struct holt_conn, node);
}

uint64_t holt__conns_memory(const struct holt_links *links) {
  return links->conns->memory;
}

uint32_t holt__conns_incoming(const struct holt_links *links) {
  return links->conns->ingress.connections;
}

uint32_t holt__conns_handshaking(const struct holt_links *links) {
  return links->conns->ingress.handshakes;
}

/* --- One connection ------------------------------------------------------------------------------------ */

static void on_writable(void *arg) {
  struct holt_conn *conn = arg;
  conn->is_blocked = false;
  conn->unsent = 0;
  holt__conn_weigh(conn);
  holt__conn_wake(conn);
}

static void on_end(void *arg, int status) {
  struct holt_conn *conn = arg;
  struct holt_err err;
  if (status == HOLT_EEOF)
    holt_err_set(&err, HOLT_ERESET, "the other side closed the connection");
  else
    holt_err_set(&err, status, "%s", conn->stream->why != NULL ? conn->stream->why : holt_err_text(status));
  holt__conn_close(conn, &err, false);
}

static struct holt_conn *open_conn(struct holt_links *links, struct holt_stream *stream, bool is_dialled) {
  struct holt_conn *conn = holt_alloc(sizeof *conn);
  conn->links = links;
  conn->stream = stream;
  conn->is_dialled = is_dialled;
  holt_list_init(&conn->dirty);
  holt_list_push(&links->conns->open, &conn->node);
  holt_post_init(&conn->linger, holt__bulk_linger, conn);
  holt__throttle_init(conn);
  holt__keepalive_init(conn);
  holt__silence_init(conn);
  stream->on_data = holt__conn_on_data;
  stream->on_end = on_end;
  stream->on_writable = on_writable;
  stream->arg = conn;
  return conn;
}

struct holt_conn *holt__conn_new(struct holt_links *links, struct holt_stream *stream) {
  return open_conn(links, stream, true);
}

static void turn_away(struct holt_links *links, struct holt_stream *stream, enum holt_link_limit limit) {
  struct holt_reason reason = {0};
  struct holt_writer body = {0}, out = {0};
  char what[128];
  holt__limit_describe(&links->config, limit, what);
  snprintf(reason.word, sizeof reason.word, "%s", holt_err_word(HOLT_ELIMIT));
  snprintf(reason.text, sizeof reason.text, "node '%s' does not take %s", links->config.name, what);
  holt_reason_write(&body, &reason);
  struct holt_frame frame = {.len = (uint32_t)body.len, .type = HOLT_WIRE_REFUSE, .lane = HOLT_LANE_CONTROL};
  holt_frame_write(holt_writer_grow(&out, HOLT_WIRE_HEADER), &frame);
  holt_write_bytes(&out, body.data, body.len);
  bool is_told = holt_stream_write(stream, out.data, out.len) == 0;
  holt_stream_close(stream, !is_told);
  holt_writer_free(&out);
  holt_writer_free(&body);
}

struct holt_conn *holt__conn_accept(struct holt_links *links, struct holt_stream *stream) {
  struct holt_ingress_ticket ticket = {0};
  enum holt_link_limit limit =
      holt__ingress_enter(&links->conns->ingress, stream->peer, holt_env_now_ms(links->env), &ticket);
  if (limit == HOLT_LIMIT_COUNT) {
    struct holt_conn *conn = open_conn(links, stream, false);
    conn->ticket = ticket;
    return conn;
  }
  char where[sizeof stream->peer];
  memcpy(where, stream->peer, sizeof where);
  turn_away(links, stream, limit);
  holt__links_limited(links, limit, 1, where);
  return NULL;
}

void holt__conn_own(struct holt_conn *conn, const struct holt_conn_owner_ops *ops, void *arg) {
  HOLT_ASSERT(conn->owner_ops == NULL);
  conn->owner_ops = ops;
  conn->owner = arg;
}

void holt__conn_set_greeting(struct holt_conn *conn, const struct holt_greeting *greeting) {
  HOLT_ASSERT(!conn->has_greeting);
  conn->greeting = *greeting;
  conn->has_greeting = true;
}

void holt__conn_set_extensions(struct holt_conn *conn, uint32_t extensions) {
  HOLT_ASSERT(conn->state == HOLT_CONN_OPENING);
  conn->has_large_raft = (extensions & HOLT_WIRE_TAKES_LARGE_RAFT) != 0;
  conn->speaks_0_10 = (extensions & HOLT_WIRE_SPEAKS_0_10) != 0;
}

bool holt__conn_speaks_0_10(const struct holt_conn *conn) {
  return conn->speaks_0_10;
}

void holt__conn_establish(struct holt_conn *conn, struct holt__resend *resend, uint64_t silence_ms,
                          const struct holt_conn_link_ops *ops, struct holt_link *link) {
  conn->resend = resend;
  conn->silence_ms = silence_ms;
  conn->link_ops = ops;
  conn->link = link;
  if (conn->links->config.is_client || conn->greeting.is_client) holt__conn_adapt(conn);
  holt__keepalive_established(conn);
  holt__ingress_established(&conn->links->conns->ingress, &conn->ticket);
  holt__conn_move(conn, HOLT_CONN_UP);
}

void holt__conn_forget_dial(struct holt_conn *conn) {
  conn->is_dialled = false;
}

void *holt__conn_owner(const struct holt_conn *conn) {
  return conn->owner;
}

bool holt__conn_is_up(const struct holt_conn *conn) {
  return conn->state == HOLT_CONN_UP;
}

bool holt__conn_is_dialled(const struct holt_conn *conn) {
  return conn->is_dialled;
}

bool holt__conn_has_greeting(const struct holt_conn *conn) {
  return conn->has_greeting;
}

const struct holt_greeting *holt__conn_greeting(const struct holt_conn *conn) {
  return &conn->greeting;
}

struct holt_stream *holt__conn_stream(const struct holt_conn *conn) {
  return conn->stream;
}

uint64_t holt__conn_memory(const struct holt_conn *conn) {
  return conn->memory;
}
