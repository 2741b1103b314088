/* last_answer.c - remembers at which IP address each dialled address has led to a node.
 *
 * - The host name is not found: the same attempt falls back to that IP address. Some resolvers report an
 *   outage of the name server as "name not known".
 * - Another node answers there: it is refused, because the IP address may have been reassigned.
 * - The fallback fails: the attempt reports the failed lookup.
 * - Neither the name nor the node was found for `buffer_timeout`: there is no further fallback. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/link/dial/dial_impl.h"
#include "net/transport/websocket.h"

enum { ANSWERS_MAX = 32 }; /* Only the dial of a client has several addresses. It forgets the oldest. */

struct answer {
  struct holt_list node;
  char place[128];              /* The IP address with its port. */
  char name[HOLT_NAME_MAX + 1]; /* The node that has answered there. */
  bool is_unresolved;           /* Every lookup since `unresolved_ms` has failed. */
  uint64_t unresolved_ms;
  char address[];
};

/* A transport's dial of the address, and then perhaps one of its last answer. */
struct request {
  struct holt_transport_handle handle;
  struct holt_transport_handle *inner;
  struct holt_links *links;
  struct holt_err lookup_err;
  holt_dial_cb cb;
  void *arg;
  char address[];
};

/* --- Answers ------------------------------------------------------------------------------------------- */

static struct answer *find_answer(const struct holt__dial *dial, const char *address) {
  if (dial == NULL) return NULL;
  HOLT_LIST_EACH(&dial->answers, node, next) {
    struct answer *answer = HOLT_CONTAINER(node, struct answer, node);
    if (strcmp(answer->address, address) == 0) return answer;
  }
  return NULL;
}

static void forget(struct holt__dial *dial, struct answer *answer) {
  holt_list_remove(&answer->node);
  dial->answer_count--;
  free(answer);
}

static void remember(struct holt__dial *dial, const char *name) {
  const char *address = holt_peer_address(dial->peer);
  if (!dial->links->transport->ops->has_host_names || holt_address_is_url(address)) return;
  struct answer *answer = holt_alloc(sizeof *answer + strlen(address) + 1);
  memcpy(answer->address, address, strlen(address) + 1);
  snprintf(answer->place, sizeof answer->place, "%s", holt__conn_stream(holt__dial_conn(dial))->peer);
  snprintf(answer->name, sizeof answer->name, "%s", name);
  struct answer *outdated = find_answer(dial, address);
  holt_list_push(&dial->answers, &answer->node);
  dial->answer_count++;
  if (outdated != NULL)
    forget(dial, outdated);
  else if (dial->answer_count > ANSWERS_MAX)
    forget(dial, HOLT_CONTAINER(dial->answers.next, struct answer, node));
}

void holt__answers_free(struct holt__dial *dial) {
  HOLT_LIST_EACH(&dial->answers, node, next) free(HOLT_CONTAINER(node, struct answer, node));
}

bool holt__answer_is_fallback(const struct holt__dial *dial) {
  const struct answer *answer = find_answer(dial, holt_peer_address(dial->peer));
  return answer != NULL && answer->is_unresolved && dial->probe == NULL;
}

int holt__answer_accept(void *arg, const char *name, struct holt_err *err) {
  struct holt__dial *dial = arg;
  if (holt__answer_is_fallback(dial)) {
    const struct answer *answer = find_answer(dial, holt_peer_address(dial->peer));
    HOLT_ASSERT(answer != NULL);
    if (strcmp(answer->name, name) != 0)
      return holt_err_set(
          err, HOLT_EHOST,
          "the host name of %s is not found, and its last address leads to node '%s', not '%s'",
          answer->address, name, answer->name);
  }
  remember(dial, name);
  dial->is_confirmed = true;
  return 0;
}

/* A listener at [::] sees an IPv4 address in its IPv6 form. */
static const char *unmapped(const char *host) {
  static const char PREFIX[] = "::ffff:";
  return strncmp(host, PREFIX, strlen(PREFIX)) == 0 ? host + strlen(PREFIX) : host;
}

static bool have_other_hosts(const char *a, const char *b) {
  char host_a[HOLT_HOST_BYTES], host_b[HOLT_HOST_BYTES];
  uint16_t port;
  if (holt_address_split(a, host_a, &port, NULL) != 0) return false;
  if (holt_address_split(b, host_b, &port, NULL) != 0) return false;
  return strcmp(unmapped(host_a), unmapped(host_b)) != 0;
}

bool holt_peer_is_linked_elsewhere(const struct holt_peer *peer) {
  const struct holt__dial *dial = holt__peer_owner(peer);
  const struct holt_link *link = holt_peer_link(peer);
  if (dial == NULL || dial->is_confirmed) return false;
  if (link == NULL || !holt_link_is_up(link)) return false;
  const struct answer *answer = find_answer(dial, holt_peer_address(peer));
  if (answer == NULL) return false;
  if (holt__conn_is_dialled(holt__link_conn(link))) return strcmp(answer->place, holt_peer_place(peer)) != 0;
  /* The source port of an incoming connection does not say where its node listens. */
  return have_other_hosts(answer->place, holt_peer_place(peer));
}

/* --- Dialling ------------------------------------------------------------------------------------------ */

static struct answer *answer_of(const struct request *request) {
  return find_answer(holt__dial_find(request->links, request->address), request->address);
}

static void finish(struct request *request, struct holt_stream *stream, const struct holt_err *err) {
  request->cb(request->arg, stream, err);
  free(request);
}

static void on_fallback(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct request *request = arg;
  (void)err;
  const struct answer *answer = answer_of(request);
  bool is_obsolete = answer == NULL || !answer->is_unresolved; /* A later attempt has found the name. */
  if (stream != NULL && !is_obsolete) {
    finish(request, stream, NULL);
    return;
  }
  if (stream != NULL) holt_stream_close(stream, false);
  finish(request, NULL, &request->lookup_err);
}

static void note_lookup(struct answer *answer, bool has_failed, uint64_t now_ms) {
  if (has_failed && !answer->is_unresolved) answer->unresolved_ms = now_ms;
  answer->is_unresolved = has_failed;
}

static void on_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct request *request = arg;
  struct holt_links *links = request->links;
  struct answer *answer = answer_of(request);
  uint64_t now_ms = holt_env_now_ms(links->env);
  bool is_unresolved = stream == NULL && err->code == HOLT_EHOST;
  if (answer != NULL) note_lookup(answer, is_unresolved, now_ms);
  bool has_fallback = is_unresolved && answer != NULL;
  if (!has_fallback || now_ms - answer->unresolved_ms >= links->config.buffer_timeout_ms) {
    finish(request, stream, err);
    return;
  }
  request->lookup_err = *err;
  request->inner = links->transport->ops->dial(links->transport, answer->place, on_fallback, request);
}

static void close_request(struct holt_transport_handle *handle) {
  struct request *request = (struct request *)handle;
  request->inner->close(request->inner);
  free(request);
}

static uint64_t tried_ms(const struct holt_transport_handle *handle) {
  const struct request *request = (const struct request *)handle;
  return request->inner->tried_ms(request->inner);
}

struct holt_transport_handle *holt_links_dial(struct holt_links *links, const char *address, holt_dial_cb cb,
                                              void *arg) {
  struct request *request = holt_alloc(sizeof *request + strlen(address) + 1);
  memcpy(request->address, address, strlen(address) + 1);
  request->links = links;
  request->cb = cb;
  request->arg = arg;
  request->inner = links->transport->ops->dial(links->transport, address, on_dialled, request);
  request->handle.close = close_request;
  if (request->inner->tried_ms != NULL) request->handle.tried_ms = tried_ms;
  return &request->handle;
}
