/* env.c - what both implementations of the seam share: timers, posts, addresses, and the way into the vtable.
 */
#include "env/env.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "env/env_impl.h"

void holt__env_init(struct holt_env *env, const struct holt_env_ops *ops) {
  env->ops = ops;
  holt_list_init(&env->daemons);
  holt_list_init(&env->upkeeps);
  holt_list_init(&env->posts);
  holt_list_init(&env->unheld_posts);
  holt_list_init(&env->ends);
  holt_list_init(&env->dirs);
  holt_list_init(&env->deletion_watches);
}

bool holt_env_turn(struct holt_env *env, bool wait) {
  env->free_turns++;
  for (struct holt_list *at; (at = holt_list_shift(&env->unheld_posts)) != NULL;)
    holt_list_push(&env->posts, at);
  return env->ops->turn(env, wait);
}

uint64_t holt_env_free_turns(const struct holt_env *env) {
  return env->free_turns;
}

bool holt_env_turn_held(struct holt_env *env) {
  env->is_held = true;
  bool is_alive = env->ops->turn(env, false);
  env->is_held = false;
  return is_alive;
}

bool holt_env_is_held(const struct holt_env *env) {
  return env->is_held;
}

bool holt_env_admit_dial(struct holt_env *env) {
  enum { DIALS_A_TURN = 16 };
  if (env->dials == DIALS_A_TURN) return false;
  env->dials++;
  return true;
}

void holt_env_tick(struct holt_env *env, uint64_t interval_ms, holt_tick_cb cb, void *arg) {
  if (env->ops->tick == NULL) return;
  if (interval_ms > 0) { /* stopping touches nothing else: it may happen within the tick */
    env->tick_cb = cb;
    env->tick_arg = arg;
  }
  env->ops->tick(env, interval_ms);
}

void holt_env_free(struct holt_env *env) {
  if (env == NULL) return;
  struct holt_list ends;
  holt_list_init(&ends);
  holt_list_move(&ends, &env->ends);
  while (holt_list_shift(&env->upkeeps) != NULL) continue; /* their owners may outlive the env */
  env->ops->free(env);
  struct holt_list *at;
  while ((at = holt_list_shift(&ends)) != NULL) {
    struct holt_env_end *end = HOLT_CONTAINER(at, struct holt_env_end, node);
    end->cb(end->arg);
  }
}

void holt_env_at_end(struct holt_env *env, struct holt_env_end *end) {
  holt_list_push(&env->ends, &end->node);
}

void holt_env_end_cancel(struct holt_env_end *end) {
  holt_list_remove(&end->node);
}

uint64_t holt_env_now_ms(struct holt_env *env) {
  return env->now_ms;
}
uint64_t holt_env_clock_ns(struct holt_env *env) {
  return env->ops->clock_ns(env);
}
double holt_env_wall_s(struct holt_env *env) {
  return env->ops->wall_s(env) + env->skew_s;
}

void holt_env_skew(struct holt_env *env, double seconds) {
  env->skew_s = seconds;
}
struct holt_histogram *holt_env_syncs(struct holt_env *env) {
  return &env->syncs;
}
uint64_t holt_env_random(struct holt_env *env) {
  return env->ops->random(env);
}

/* --- Timers --------------------------------------------------------------------------------------- */

void holt_timer_init(struct holt_timer *timer, struct holt_env *env, holt_timer_cb cb, void *arg) {
  *timer = (struct holt_timer){.env = env, .cb = cb, .arg = arg};
}

void holt_timer_start(struct holt_timer *timer, uint64_t delay_ms) {
  struct holt_env *env = timer->env;
  holt_heap_remove(&env->timers, &timer->node);
  uint64_t due = delay_ms > UINT64_MAX - env->now_ms ? UINT64_MAX : env->now_ms + delay_ms;
  holt_heap_push(&env->timers, &timer->node, due);
  if (holt_heap_first(&env->timers) == &timer->node) env->ops->timers_changed(env);
}

void holt_timer_stop(struct holt_timer *timer) {
  if (!holt_heap_holds(&timer->node)) return;
  struct holt_env *env = timer->env;
  bool was_first = holt_heap_first(&env->timers) == &timer->node;
  holt_heap_remove(&env->timers, &timer->node);
  if (was_first) env->ops->timers_changed(env);
}

bool holt_timer_is_active(const struct holt_timer *timer) {
  return holt_heap_holds(&timer->node);
}

size_t holt_env_timer_count(const struct holt_env *env) {
  return env->timers.count;
}

uint64_t holt__env_next_due(const struct holt_env *env) {
  struct holt_heap_node *first = holt_heap_first(&env->timers);
  return first == NULL ? UINT64_MAX : first->key;
}

uint64_t holt__timer_slack_ms(const struct holt_timer *timer) {
  return timer->node.order < timer->env->slack_from ? 0 : timer->slack_ms;
}

unsigned holt__env_run_timers(struct holt_env *env) {
  env->dials = 0;
  unsigned count = 0;
  uint64_t order_limit =
      env->timers.next_order; /* a timer set by one that runs now waits for the next turn */
  while (true) {
    struct holt_heap_node *first = holt_heap_first(&env->timers);
    if (first == NULL || first->key > env->now_ms || first->order >= order_limit) break;
    struct holt_timer *timer = HOLT_CONTAINER(first, struct holt_timer, node);
    env->strict_runs += holt__timer_slack_ms(timer) == 0;
    holt_heap_remove(&env->timers, first);
    count++;
    timer->cb(timer->arg);
  }
  env->ops->timers_changed(env);
  return count;
}

void holt_upkeep_start(struct holt_upkeep *upkeep, struct holt_env *env) {
  holt_list_push(&env->upkeeps, &upkeep->node);
}

void holt_upkeep_stop(struct holt_upkeep *upkeep) {
  holt_list_remove(&upkeep->node);
}

uint64_t holt_env_rest_ms(struct holt_env *env) {
  return env->ops->rest_ms != NULL ? env->ops->rest_ms(env) : 0;
}

/* --- Posts ---------------------------------------------------------------------------------------- */

void holt_post_init(struct holt_post *post, void (*cb)(void *arg), void *arg) {
  holt_list_init(&post->node);
  post->cb = cb;
  post->arg = arg;
}

void holt_env_post(struct holt_env *env, struct holt_post *post) {
  if (holt_list_is_empty(&post->node)) holt_list_push(&env->posts, &post->node);
}

void holt_env_post_unheld(struct holt_env *env, struct holt_post *post) {
  if (holt_list_is_empty(&post->node)) holt_list_push(&env->unheld_posts, &post->node);
}

void holt_post_cancel(struct holt_post *post) {
  holt_list_remove(&post->node);
}

unsigned holt__env_run_posts(struct holt_env *env) {
  struct holt_list batch;
  holt_list_init(&batch);
  holt_list_move(&batch, &env->posts);
  unsigned count = 0;
  for (struct holt_list *node = holt_list_shift(&batch); node != NULL; node = holt_list_shift(&batch)) {
    struct holt_post *post = HOLT_CONTAINER(node, struct holt_post, node);
    count++;
    post->cb(post->arg);
  }
  return count;
}

/* --- Worker jobs ---------------------------------------------------------------------------------- */

void holt_env_work(struct holt_env *env, struct holt_work *work) {
  env->ops->work(env, work);
}

/* --- Streams -------------------------------------------------------------------------------------- */

int holt_stream_write(struct holt_stream *stream, const void *data, size_t len) {
  return len == 0 ? 0 : stream->ops->write(stream, data, len);
}

void holt_stream_hold(struct holt_stream *stream, bool is_held) {
  if (stream->ops->hold != NULL) stream->ops->hold(stream, is_held);
}

int holt_stream_shutdown(struct holt_stream *stream) {
  return stream->ops->shutdown != NULL ? stream->ops->shutdown(stream) : HOLT_EUNSUPPORTED;
}

void holt_stream_ref(struct holt_stream *stream, bool is_referenced) {
  if (stream->ops->ref != NULL) stream->ops->ref(stream, is_referenced);
}

size_t holt_env_unsent_bytes(struct holt_env *env, uint64_t *reply_count) {
  *reply_count = 0;
  return env->ops->unsent_bytes != NULL ? env->ops->unsent_bytes(env, reply_count) : 0;
}

void holt_stream_tune(struct holt_stream *stream, int keepalive_s) {
  if (stream->ops->tune != NULL) stream->ops->tune(stream, keepalive_s);
}

struct holt_peer_process holt_stream_peer_process(const struct holt_stream *stream) {
  if (stream->ops->peer_process == NULL) return (struct holt_peer_process){.pid = -1, .uid = -1};
  return stream->ops->peer_process(stream);
}

void holt_stream_close(struct holt_stream *stream, bool abort) {
  stream->on_data = NULL;
  stream->on_end = NULL;
  stream->on_writable = NULL;
  stream->ops->close(stream, abort);
}

bool holt_stream_shun(struct holt_stream *stream) {
  return stream->ops->shun != NULL && stream->ops->shun(stream);
}

void holt__stream_end(struct holt_stream *stream, int status) {
  void (*on_end)(void *, int) = stream->on_end;
  stream->on_end = NULL;
  stream->on_data = NULL;
  if (status != HOLT_EEOF) stream->on_writable = NULL;
  if (on_end != NULL) on_end(stream->arg, status);
}

int holt_env_listen(struct holt_env *env, const char *address, holt_accept_cb cb, void *arg,
                    struct holt_listener **out, char actual[128], struct holt_err *err) {
  return env->ops->listen(env, address, false, cb, arg, out, actual, err);
}

int holt_env_listen_shared(struct holt_env *env, const char *address, holt_accept_cb cb, void *arg,
                           struct holt_listener **out, char actual[128], struct holt_err *err) {
  return env->ops->listen(env, address, true, cb, arg, out, actual, err);
}

void holt_listener_flush(struct holt_listener *listener) {
  listener->env->ops->listener_flush(listener);
}

void holt_listener_close(struct holt_listener *listener) {
  if (listener != NULL) listener->env->ops->listener_close(listener);
}

struct holt_dial *holt_env_dial(struct holt_env *env, const char *address, holt_dial_cb cb, void *arg) {
  return env->ops->dial(env, address, cb, arg);
}

void holt_dial_cancel(struct holt_dial *dial) {
  dial->env->ops->dial_cancel(dial);
}

uint64_t holt_dial_tried_ms(const struct holt_dial *dial) {
  return dial->tried_since_ms == HOLT__NOT_YET ? 0 : dial->env->now_ms - dial->tried_since_ms;
}

struct holt_resolve *holt_env_resolve(struct holt_env *env, const char *host, holt_resolve_cb cb, void *arg) {
  return env->ops->resolve(env, host, cb, arg);
}

void holt_resolve_cancel(struct holt_resolve *resolve) {
  resolve->env->ops->resolve_cancel(resolve);
}

int holt_env_udp(struct holt_env *env, const struct holt_udp_options *options, struct holt_udp **out,
                 char actual[128], struct holt_err *err) {
  return env->ops->udp(env, options, out, actual, err);
}

int holt_udp_send(struct holt_udp *udp, const char *to, const char *near, struct holt_buf data,
                  struct holt_err *err) {
  HOLT_ASSERT(data.len <= HOLT_UDP_BYTES_MAX);
  return udp->ops->send(udp, to, near, data, err);
}

void holt_udp_keep_alive(struct holt_udp *udp, bool is_on) {
  udp->ops->keep_alive(udp, is_on);
}

void holt_udp_receive_now(struct holt_udp *udp) {
  if (udp->ops->receive_now != NULL) udp->ops->receive_now(udp);
}

uint64_t holt_udp_dropped(struct holt_udp *udp) {
  return udp->ops->dropped(udp);
}

void holt_udp_close(struct holt_udp *udp) {
  udp->ops->close(udp);
}

int holt_env_spawn(struct holt_env *env, const struct holt_process_options *options,
                   struct holt_process **out, struct holt_stream *pipes[3], struct holt_err *err) {
  return env->ops->spawn(env, options, out, pipes, err);
}

int holt_env_signal(struct holt_env *env, int signal_number, void (*cb)(void *arg, int signal_number),
                    void *arg) {
  return env->ops->signal(env, signal_number, cb, arg);
}

int holt_env_datagram(struct holt_env *env, const char *path, struct holt_buf text, struct holt_err *err) {
  if (env->ops->datagram == NULL)
    return holt_err_set(err, HOLT_EUNSUPPORTED, "a simulated host has no sockets for datagrams");
  return env->ops->datagram(env, path, text, err);
}

int holt_env_poll(struct holt_env *env, int fd, void (*cb)(void *arg), void *arg, struct holt_poll **out) {
  return env->ops->poll == NULL ? HOLT_EUNSUPPORTED : env->ops->poll(env, fd, cb, arg, out);
}

int holt_env_stdio(struct holt_env *env, int number, struct holt_stream **out, struct holt_err *err) {
  return env->ops->stdio(env, number, out, err);
}

/* --- Addresses ------------------------------------------------------------------------------------ */

static int parse_port(const char *text, uint16_t *port) {
  if (*text == '\0') return HOLT_EADDRESS;
  unsigned long value = 0;
  for (const char *at = text; *at != '\0'; at++) {
    if (*at < '0' || *at > '9') return HOLT_EADDRESS;
    value = value * 10 + (unsigned long)(*at - '0');
    if (value > 65535) return HOLT_EADDRESS;
  }
  *port = (uint16_t)value;
  return 0;
}

/* Whether the first `len` bytes can be an IPv6 address; a zone such as %eth0 may follow. */
static bool is_v6(const char *text, size_t len) {
  size_t span = strspn(text, "0123456789abcdefABCDEF:.");
  return span >= len || text[span] == '%';
}

static int split_address(const char *address, char host[HOLT_HOST_BYTES], uint16_t *port,
                         struct holt_err *err) {
  const char *colon = strrchr(address, ':');
  const char *start = address;
  size_t len = colon == NULL ? 0 : (size_t)(colon - address);
  if (len >= 2 && address[0] == '[' && colon[-1] == ']') {
    start++;
    len -= 2;
  } else if (colon != NULL && memchr(address, ':', len) != NULL) {
    const char *scheme = strstr(address, "://");
    if (scheme != NULL)
      return holt_err_set(
          err, HOLT_EADDRESS,
          "'%s' is not an address: leave '%.*s' out, and write host:port, as in 127.0.0.1:7001", address,
          (int)(scheme + 3 - address), address);
    return holt_err_set(err, HOLT_EADDRESS, "'%s' is not an address: %s", address,
                        is_v6(address, len) ? "put an IPv6 address in brackets, as in [::1]:7001"
                                            : "write host:port, as in 127.0.0.1:7001, [::1]:7001 or :7001");
  }
  if (len >= HOLT_HOST_BYTES)
    return holt_err_set(err, HOLT_EADDRESS,
                        "'%.40s...' is not an address: its host name has %zu bytes, 253 at most are possible",
                        address, len);
  if (colon != NULL && colon[1] != '\0' && strspn(colon + 1, "0123456789") == strlen(colon + 1) &&
      parse_port(colon + 1, port) != 0)
    return holt_err_set(err, HOLT_EADDRESS, "'%s' is not an address: a port is a number up to 65535",
                        address);
  if (colon == NULL || parse_port(colon + 1, port) != 0)
    return holt_err_set(err, HOLT_EADDRESS,
                        "'%s' is not an address: write host:port, as in 127.0.0.1:7001, [::1]:7001 or :7001",
                        address);
  memcpy(host, start, len);
  host[len] = '\0';
  if (len == 0) snprintf(host, HOLT_HOST_BYTES, "127.0.0.1");
  return 0;
}

int holt_address_split(const char *address, char host[HOLT_HOST_BYTES], uint16_t *port,
                       struct holt_err *err) {
  int rc = split_address(address, host, port, err);
  if (rc == 0 || strchr(address, '@') == NULL) return rc;
  /* An @ may end a password, so this message quotes nothing. */
  return holt_err_set(err, rc, "an address has no user and password: write host:port, as in 127.0.0.1:7001");
}

bool holt_address_is_local(const char *address) {
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  if (strncmp(address, "unix:", 5) == 0) return true;
  if (holt_address_split(address, host, &port, NULL) != 0) return false;
  unsigned a, b, c, d;
  char rest;
  if (sscanf(host, "%3u.%3u.%3u.%3u%c", &a, &b, &c, &d, &rest) == 4) return a == 127;
  return strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0;
}
