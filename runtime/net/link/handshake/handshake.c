/* handshake.c - the frames of a handshake, from the start of its connection to the close.
 *
 * - The dialling side says hello. The other side answers hello, and with it RESUME (it takes the connection)
 *   or REFUSE. The dialling side answers RESUME or REFUSE. Both have taken each other: the link is up.
 * - With a secret, both sides prove it in between: authentication.c.
 * - The two nodes have a connection already: arbitration.c.
 * - A refusal carries a word and a sentence, and is reported on both sides. */
#include <stdlib.h>

#include "base/mem.h"
#include "net/link/handshake/handshake_impl.h"

/* --- Frames -------------------------------------------------------------------------------------------- */

static void say_hello(struct holt__handshake *handshake) {
  struct holt_writer body = {0};
  holt__handshake_send_hello(handshake, &body);
  holt__auth_note_hello(handshake, true, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

static void on_hello(struct holt__handshake *handshake, uint32_t features, struct holt_buf body) {
  const struct holt_stream *stream = holt__conn_stream(handshake->conn);
  struct holt_err err;
  int rc = holt__handshake_receive_hello(handshake, features, body, &err);
  if (rc == 0 && stream->refusal != 0) rc = holt_err_set(&err, stream->refusal, "%s", stream->why);
  if (rc != 0) {
    holt__handshake_refuse(handshake, &err);
    return;
  }
  if (handshake->peer == NULL) {
    handshake->number = handshake->greeting->hello.connection;
    say_hello(handshake);
  }
  if (handshake->auth == NULL) {
    holt__handshake_decide(handshake);
    return;
  }
  holt__auth_note_hello(handshake, false, body);
  holt__handshake_move(handshake, HANDSHAKE_AUTHENTICATING);
  if (handshake->peer == NULL) {
    holt__auth_challenge(handshake);
    return;
  }
  /* Another channel has another key, so the proof would fail with a misleading reason. */
  if (holt__handshake_check_hello(handshake, &err) != 0) holt__handshake_refuse(handshake, &err);
}

static void on_resume(struct holt__handshake *handshake, uint32_t extensions, struct holt_buf body) {
  struct holt_err err;
  if (handshake->state == HANDSHAKE_AUTHENTICATING) {
    holt__auth_unproven(handshake, &err);
    holt__handshake_refuse(handshake, &err);
    return;
  }
  if (holt_resume_read(body, &handshake->resume, &err) != 0) {
    holt__handshake_refuse(handshake, &err);
    return;
  }
  holt__conn_set_extensions(handshake->conn, extensions & holt__handshake_extensions(handshake));
  handshake->has_resume = true;
  if (handshake->state == HANDSHAKE_RESUME) holt__handshake_finish(handshake);
}

static void on_refuse(struct holt__handshake *handshake, struct holt_buf body) {
  struct holt_reason reason;
  struct holt_err err;
  if (holt_reason_read(body, &reason, &err) == 0) {
    int code = holt_err_from_word(reason.word);
    holt_err_set(&err, code == 0 ? HOLT_EREFUSED : code, "refused: %s", reason.text);
  }
  if (err.code == HOLT_EDUPLICATE) holt__handshake_on_duplicate(handshake);
  holt__conn_close(handshake->conn, &err, false);
}

static bool fits_state(const struct holt__handshake *handshake, uint8_t type) {
  bool has_hello = handshake->state != HANDSHAKE_HELLO;
  switch (type) {
  case HOLT_WIRE_HELLO:
    return !has_hello;
  case HOLT_WIRE_RESUME:
    return has_hello && !handshake->has_resume;
  case HOLT_WIRE_CHALLENGE: /* a node without a secret has decided on the hello already */
    if (!has_hello || handshake->peer == NULL) return false;
    return handshake->auth == NULL || !handshake->auth->is_challenged;
  case HOLT_WIRE_PROOF:
    if (handshake->state != HANDSHAKE_AUTHENTICATING) return false;
    return handshake->peer == NULL || handshake->auth->is_challenged;
  default:
    return type == HOLT_WIRE_REFUSE;
  }
}

static void on_handshake(void *arg, const struct holt_frame *frame, struct holt_buf body) {
  struct holt__handshake *handshake = arg;
  if (!fits_state(handshake, frame->type)) {
    holt__conn_refuse_misplaced(handshake->conn, frame->type);
    return;
  }
  switch (frame->type) {
  case HOLT_WIRE_HELLO:
    on_hello(handshake, frame->age_ms, body);
    break;
  case HOLT_WIRE_CHALLENGE:
    holt__auth_on_challenge(handshake, body);
    break;
  case HOLT_WIRE_PROOF:
    holt__auth_on_proof(handshake, body);
    break;
  case HOLT_WIRE_RESUME:
    on_resume(handshake, frame->age_ms, body);
    break;
  case HOLT_WIRE_REFUSE:
    on_refuse(handshake, body);
    break;
  }
}

static void on_alive(void *arg) {
  struct holt__handshake *handshake = arg;
  holt__handshakes_decide_waiting(handshake->link, true);
}

/* --- The end ------------------------------------------------------------------------------------------- */

/* Whether on_refused is to report that a connection that came in has failed with this code. */
static bool is_worth_reporting(const struct holt_greeting *greeting, int code) {
  switch (code) {
  case HOLT_ESELF:  /* The end that has dialled reports it. */
  case HOLT_ELIMIT: /* Limits are reported once a minute. */
    return false;
  case HOLT_ECLOSED: /* A client moves on. */
    return !greeting->is_client;
  case HOLT_EUNSUPPORTED: /* Such a client dials again as a plain node. */
    return !greeting->falls_back;
  default:
    return true;
  }
}

static void on_closed(void *arg, const struct holt_conn_end *end) {
  struct holt__handshake *handshake = arg;
  struct holt_link *link = handshake->link;
  struct holt_peer *peer = handshake->peer;
  /* A link that is being freed has let go of the connection already. */
  bool is_present = link != NULL && holt__link_conn(link) == handshake->conn;
  bool has_failed = end->err != NULL && !end->was_up;
  handshake->link = NULL;
  handshake->peer = NULL;
  holt__handshake_move(handshake, HANDSHAKE_CLOSED);
  if (peer != NULL) handshake->ops->on_closed(handshake->arg, end);
  if (is_present) holt__link_down(link, end);
  if (peer != NULL) {
    struct holt_link *dialled = holt__peer_link(peer);
    if (has_failed && dialled != NULL) holt__link_set_refusal(dialled, end->err->code);
    handshake->ops->on_ended(handshake->arg, end->err);
  } else if (has_failed && is_worth_reporting(handshake->greeting, end->err->code)) {
    holt__links_refused(handshake->links, end->where, end->err);
  }
  if (is_present) holt__handshakes_decide_waiting(link, false);
}

static void on_free(void *handshake) {
  holt__auth_free(handshake);
  free(handshake);
}

void holt__handshake_abandon(struct holt__handshake *handshake) {
  handshake->peer = NULL;
  holt__conn_forget_dial(handshake->conn);
  if (handshake->link == NULL) holt__conn_close(handshake->conn, NULL, false);
}

/* --- The beginning ------------------------------------------------------------------------------------- */

static const struct holt_conn_owner_ops OWNER_OPS = {
    .on_handshake = on_handshake, .on_alive = on_alive, .on_closed = on_closed, .on_free = on_free};

static struct holt__handshake *start(struct holt_links *links, struct holt_conn *conn) {
  struct holt__handshake *handshake = holt_alloc(sizeof *handshake);
  handshake->links = links;
  handshake->conn = conn;
  handshake->greeting = holt__conn_greeting(conn);
  holt_list_init(&handshake->probing);
  holt_timer_init(&handshake->probe_timer, links->env, holt__handshake_probe_over, handshake);
  handshake->probe_timer.slack_ms = HOLT_ANY_SLACK;
  holt__conn_own(conn, &OWNER_OPS, handshake);
  return handshake;
}

struct holt__handshake *holt__handshake_dial(struct holt_links *links, struct holt_stream *stream,
                                             struct holt_peer *peer, const struct holt__handshake_ops *ops,
                                             void *arg) {
  struct holt__handshake *handshake = start(links, holt__conn_new(links, stream));
  handshake->peer = peer;
  handshake->ops = ops;
  handshake->arg = arg;
  say_hello(handshake);
  return handshake;
}

void holt__handshake_accept(struct holt_links *links, struct holt_stream *stream) {
  struct holt_conn *conn = holt__conn_accept(links, stream);
  if (conn != NULL) start(links, conn);
}

struct holt_conn *holt__handshake_conn(const struct holt__handshake *handshake) {
  return handshake->conn;
}

struct holt_link *holt__handshake_link_of(const struct holt_conn *conn) {
  const struct holt__handshake *handshake = holt__conn_owner(conn);
  return handshake->link;
}

/* --- All handshakes ------------------------------------------------------------------------------------ */

void holt__handshakes_init(struct holt_links *links) {
  links->handshakes = holt_alloc(sizeof *links->handshakes);
  holt_list_init(&links->handshakes->probing);
}

void holt__handshakes_free(struct holt_links *links) {
  free(links->handshakes);
}

bool holt__handshakes_are_probing(const struct holt_links *links) {
  return !holt_list_is_empty(&links->handshakes->probing);
}
