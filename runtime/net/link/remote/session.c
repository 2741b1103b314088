/* session.c - a link gets a connection, receives over it, and loses it.
 *
 * - A handshake attaches its connection. The link is up when the remote has taken that too.
 * - The remote knows this side's session: sending resumes. Otherwise a START announces a new one.
 * - The remote says goodbye: the link is PARTED, and is forgotten if no events need to be kept.
 * - The connection ends otherwise: the link is AWAY, and its peers dial again. */
#include "base/assert.h"
#include "net/link/failover.h"
#include "net/link/metrics.h"
#include "net/link/remote/remote_impl.h"
#include "net/link/restart.h"

/* --- What comes in ------------------------------------------------------------------------------------- */

static void on_bye(struct holt_link *link, struct holt_buf body) {
  struct holt_reason reason = {0};
  struct holt_err err;
  if (holt_reason_read(body, &reason, &err) == 0) {
    int code = holt_err_from_word(reason.word);
    holt_err_set(&err, code == 0 ? HOLT_ECLOSED : code, "the other side ended the link: %s", reason.text);
  }
  link->is_unlinked = strcmp(reason.word, HOLT_WORD_UNLINKED) == 0;
  /* Another member takes the events of a client. */
  if (link->state == HOLT_LINK_UP && !link->links->config.is_client) holt__link_move(link, HOLT_LINK_PARTED);
  holt__conn_close(link->conn, &err, false);
  bool has_left = strcmp(reason.word, HOLT_WORD_LEFT) == 0;
  if (link->is_client || has_left) holt__link_part(link);
}

static void on_control(struct holt_link *link, enum holt_wire_type type, struct holt_buf body) {
  struct holt_err err;
  struct holt_ack ack;
  uint64_t session;
  int rc = 0;
  if (type == HOLT_WIRE_ACK) {
    rc = holt_ack_read(body, &ack, &err);
    if (rc == 0) holt__link_on_ack(link, &ack);
  } else if (type == HOLT_WIRE_START) {
    rc = holt_start_read(body, &session, &err);
    if (rc == 0) holt__resend_on_start(link->resend, session);
  } else if (type == HOLT_WIRE_BYE) {
    on_bye(link, body);
  }
  if (rc != 0) holt__conn_refuse(link->conn, &err);
}

static const struct holt_conn_link_ops LINK_OPS = {
    .on_blank = holt_link_consume, .on_progress = holt__link_on_progress, .on_control = on_control};

/* --- Up ------------------------------------------------------------------------------------------------ */

struct holt_resume holt__link_attach(struct holt_link *link, struct holt_conn *conn) {
  const struct holt_hello *hello = &holt__conn_greeting(conn)->hello;
  HOLT_ASSERT(link->conn == NULL);
  holt__link_set_name(link, hello->name);
  link->boot = hello->boot;
  link->id = hello->id;
  link->conn = conn;
  link->links->remotes->client_count += link->is_client;
  holt_identity_release(link->identity);
  link->identity = holt_identity_retain(holt__conn_stream(conn)->identity);
  return holt__resend_position(link->resend);
}

static void start_session(struct holt_link *link) {
  struct holt_writer body = {0};
  uint64_t session = holt_env_random(link->links->env) | 1;
  holt_start_write(&body, session);
  holt__conn_control(link->conn, HOLT_WIRE_START, &body);
  holt_writer_free(&body);
  holt__resend_restart(link->resend, session);
}

static void note_joined(struct holt_link *link) {
  struct holt_links *links = link->links;
  if (links->remotes->has_joined) return;
  HOLT_LIST_EACH(&links->remotes->links, node, next) {
    const struct holt_link *other = HOLT_CONTAINER(node, struct holt_link, node);
    if (other != link && other->connects > 0) links->remotes->has_joined = true;
  }
}

void holt__link_up(struct holt_link *link, uint64_t number, const struct holt_resume *resume) {
  struct holt_links *links = link->links;
  struct holt_conn *conn = link->conn;
  const struct holt_greeting *greeting = holt__conn_greeting(conn);
  struct holt_err err;
  holt__conn_establish(conn, link->resend, link->silence_ms, &LINK_OPS, link);
  holt_timer_stop(&link->age_timer);
  link->last_connection = number;
  link->is_returning = link->connects == 0 && resume->session != 0;
  link->connects++;
  link->refusal = 0;
  link->is_dismissed = false;
  link->is_replaced = false;
  link->is_redundant = false;
  links->remotes->has_moved = false;
  note_joined(link);
  if (link->state != HOLT_LINK_DOOMED) holt__link_move(link, HOLT_LINK_UP);
  link->is_resumed = holt__resend_connect(link->resend, &greeting->hello, resume);
  if (!link->is_resumed) {
    start_session(link);
  } else if (holt__resend_resume(link->resend, resume, link->name, &err) != 0) {
    holt__conn_close(conn, &err, false);
    return;
  }
  holt__peers_link_up(link);
  if (links->ops->on_link_up != NULL) links->ops->on_link_up(links->arg, link);
  holt__link_room_changed(link);
  holt__conn_wake(conn);
}

bool holt_link_is_returning(const struct holt_link *link) {
  return link->is_returning;
}

void holt_link_pause_bus(struct holt_link *link, bool is_paused) {
  if (link->conn != NULL) holt__conn_pause_bus(link->conn, is_paused);
}

/* --- Down ---------------------------------------------------------------------------------------------- */

uint64_t holt_link_silent_ms(const struct holt_link *link) {
  uint64_t heard_ms = holt_link_heard_ms(link), now_ms = holt_env_now_ms(link->links->env);
  return link->conn != NULL && now_ms > heard_ms ? now_ms - heard_ms : 0;
}

void holt__link_down(struct holt_link *link, const struct holt_conn_end *end) {
  struct holt_links *links = link->links;
  uint64_t silent_ms = holt_link_silent_ms(link);
  holt__link_lose_connection(link);
  holt__link_note_stall(link);
  holt__resend_disconnect(link->resend, end->was_up);
  link->absent_since_ms = holt_env_now_ms(links->env);
  holt_timer_stop(&link->ack_timer);
  holt_timer_start(&link->age_timer, link->is_client ? HOLT_CLIENT_AWAY_MS : 50);
  if (end->was_up) {
    struct holt_peer_notice notice = {.event = HOLT_PEER_DISCONNECT, .number = silent_ms};
    if (end->err != NULL) notice.err = *end->err;
    holt__link_tell(link, &notice);
    if (links->ops->on_link_down != NULL) links->ops->on_link_down(links->arg, link);
  }
  holt__peers_link_down(link, end->err);
  if (end->was_up) holt__link_room_changed(link);
  if (!link->is_client) holt_env_post(links->env, &links->remotes->away);
}

void holt__link_say_bye(struct holt_link *link) {
  if (!holt_link_is_up(link)) return;
  holt__conn_flush(link->conn);
  holt__conn_send_reason(link->conn, HOLT_WIRE_BYE, HOLT_WORD_UNLINKED, "the peer was closed");
}

void holt_link_reset(struct holt_link *link) {
  struct holt_err err;
  if (link->conn == NULL) return;
  holt_err_set(&err, HOLT_ERESET, "the connection was cut on purpose");
  holt__conn_close(link->conn, &err, false);
}

void holt_links_leave(struct holt_links *links, const struct holt_err *why) {
  struct holt_link *link = holt_links_first(links);
  HOLT_ASSERT(links->config.is_client);
  if (link == NULL || link->conn == NULL) return;
  links->remotes->has_moved = true;
  holt__conn_say_bye(link->conn, "closed", "the client moves on to another member");
  if (link->conn != NULL) holt__conn_close(link->conn, why, true);
}

void holt_links_move(struct holt_links *links) {
  struct holt_err why;
  holt_err_set(&why, HOLT_ECLOSED, "the member is closing, or cannot serve this client");
  holt_links_leave(links, &why);
}

bool holt_links_has_moved(const struct holt_links *links) {
  return links->remotes->has_moved;
}
