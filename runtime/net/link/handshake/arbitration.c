/* arbitration.c - which of two connections to the same node its link keeps.
 *
 * - A connection that names the present one replaces it: that was half open.
 * - Of two that are both being made, the one dialled by the smaller id stays.
 * - Any other newcomer waits while the present connection is pinged, and is refused if that answers. */
#include "net/link/handshake/handshake_impl.h"

#define PROBE_MS_MAX 2000

static const char BOTH_DIALLED[] = "both nodes dialled each other; the other connection stays";

static struct holt_link *known_link(const struct holt__handshake *handshake) {
  return holt__links_find(handshake->links, handshake->greeting->hello.name);
}

/* --- Taking a connection ------------------------------------------------------------------------------- */

void holt__handshake_finish(struct holt__handshake *handshake) {
  holt__handshake_move(handshake, HANDSHAKE_DONE);
  holt__link_up(handshake->link, handshake->number, &handshake->resume);
  if (handshake->state == HANDSHAKE_DONE) holt__conn_watch(handshake->conn);
}

/* The link that this connection is for. */
static struct holt_link *link_for(struct holt__handshake *handshake) {
  bool is_client = handshake->greeting->is_client;
  struct holt_link *known = known_link(handshake);
  struct holt_link *dialled = handshake->peer != NULL ? holt__peer_link(handshake->peer) : NULL;
  if (dialled != NULL && handshake->links->config.is_client) return dialled;
  if (known != NULL && holt_link_is_client(known) == is_client) return known;
  if (known != NULL) { /* a node of the other kind had the name */
    holt__link_drop_all(known, HOLT_ENAMEINUSE);
    holt__link_doom(known);
  }
  if (dialled != NULL && holt_link_name(dialled)[0] == '\0') return dialled;
  return holt__link_new(handshake->links, is_client);
}

static void accept(struct holt__handshake *handshake) {
  struct holt_link *link = link_for(handshake);
  if (handshake->peer != NULL) holt__link_adopt(link, handshake->peer);
  struct holt_resume resume = holt__link_attach(link, handshake->conn);
  handshake->link = link;
  holt__handshake_move(handshake, HANDSHAKE_RESUME);
  struct holt_writer body = {0};
  holt_resume_write(&body, &resume);
  holt__conn_send_resume(handshake->conn, holt__handshake_extensions(handshake), &body);
  holt_writer_free(&body);
  holt__conn_watch(handshake->conn);
  if (handshake->has_resume) holt__handshake_finish(handshake);
}

/* --- Newcomers that wait for a probe ------------------------------------------------------------------- */

static void refuse_newcomer(struct holt__handshake *handshake, struct holt_link *link) {
  struct holt_err err;
  if (handshake->greeting->hello.boot == holt_link_boot(link))
    holt_err_set(&err, HOLT_EDUPLICATE, "these two nodes have a link already");
  else
    holt_err_set(&err, HOLT_ENAMEINUSE,
                 "a node named '%s' is alive and has a link here; give each node a name of its own",
                 holt_link_name(link));
  if (err.code == HOLT_ENAMEINUSE) holt__link_tell_namesake(link, holt__conn_stream(handshake->conn)->peer);
  holt__handshake_refuse(handshake, &err);
}

void holt__handshakes_decide_waiting(struct holt_link *link, bool is_present_alive) {
  HOLT_LIST_EACH(&holt__links_of(link)->handshakes->probing, node, next) {
    struct holt__handshake *handshake = HOLT_CONTAINER(node, struct holt__handshake, probing);
    if (strcmp(handshake->greeting->hello.name, holt_link_name(link)) != 0) continue;
    if (is_present_alive || holt__link_conn(link) != NULL)
      refuse_newcomer(handshake, link);
    else
      accept(handshake); /* the first one waiting; the others find it present */
  }
}

/* The limit of the probe takes the place of the newcomer's own time-outs. */
static void probe(struct holt_conn *present, struct holt__handshake *newcomer) {
  uint64_t limit_ms = holt__conn_limit_ms(present) / 4;
  holt__handshake_move(newcomer, HANDSHAKE_PROBING);
  holt__conn_unwatch(newcomer->conn);
  holt_timer_start(&newcomer->probe_timer, limit_ms > PROBE_MS_MAX ? PROBE_MS_MAX : limit_ms + 1);
  holt__conn_probe(present);
}

void holt__handshake_probe_over(void *arg) {
  struct holt__handshake *newcomer = arg;
  struct holt_link *link = known_link(newcomer);
  if (link == NULL || holt__link_conn(link) == NULL) {
    accept(newcomer);
    return;
  }
  struct holt_err err;
  holt_err_set(&err, HOLT_ETIMEOUT, "it did not answer while a new connection of '%s' waited",
               holt_link_name(link));
  holt__conn_close(holt__link_conn(link), &err, false); /* which decides on those that wait */
}

/* --- The decision -------------------------------------------------------------------------------------- */

/* Close the present connection of `link` in favour of the newcomer, and take that. */
static void replace(struct holt_link *link, struct holt__handshake *newcomer, int code, const char *why) {
  struct holt_err err;
  holt_err_set(&err, code, "%s", why);
  holt__handshakes_decide_waiting(link, true); /* Refuse those, or the close would let one of them in. */
  holt__conn_close(holt__link_conn(link), &err, false);
  accept(newcomer);
}

/* Whether the other side has given up the connection that is up. A client has only one at a time. */
static bool supersedes(const struct holt__handshake *newcomer, const struct holt_link *link) {
  const struct holt_hello *hello = &newcomer->greeting->hello;
  if (newcomer->peer != NULL) return false; /* The listening side names what is present, half open or not. */
  if (hello->boot != holt_link_boot(link)) return false;
  return hello->last == holt__link_last_connection(link) || holt_link_is_client(link);
}

/* Two connections are being made at once: does the newer one win? */
static bool wins(const struct holt__handshake *newcomer, const struct holt_link *link) {
  const struct holt_hello *hello = &newcomer->greeting->hello;
  bool is_ours = newcomer->peer != NULL;
  if (hello->boot != holt_link_boot(link)) return true;
  if (is_ours == holt__conn_is_dialled(holt__link_conn(link))) return true; /* same side dialled again */
  return is_ours == (newcomer->links->config.id < hello->id);
}

void holt__handshake_decide(struct holt__handshake *handshake) {
  struct holt_err err;
  int rc = holt__handshake_check_hello(handshake, &err);
  if (rc == 0 && handshake->peer != NULL)
    rc = handshake->ops->on_identified(handshake->arg, handshake->greeting->hello.name, &err);
  if (rc != 0) {
    holt__handshake_refuse(handshake, &err);
    return;
  }
  struct holt_link *link = known_link(handshake);
  struct holt_conn *present = link == NULL ? NULL : holt__link_conn(link);
  if (present == NULL) {
    accept(handshake);
  } else if (holt__conn_is_up(present)) {
    if (supersedes(handshake, link))
      replace(link, handshake, HOLT_EREPLACED, "the other side made a new connection");
    else
      probe(present, handshake);
  } else if (wins(handshake, link)) {
    replace(link, handshake, HOLT_EDUPLICATE, BOTH_DIALLED);
  } else {
    holt_err_set(&err, HOLT_EDUPLICATE, "%s", BOTH_DIALLED);
    holt__handshake_refuse(handshake, &err);
  }
}
