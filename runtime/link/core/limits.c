/* limit.c - who is turned away, how often, and how that is told.
 *
 * - a connection that would go beyond a limit gets a refusal, when the stream takes that at once, and is
 * closed.
 * - each limit has a counter. It is told when it is first reached, and then once a minute at most, with how
 * many it was and where the last of them came from.
 * - other refusals are told one by one, the same one of an address once a minute, up to a hundred a minute,
 * and then by their number: a flood of them does not fill the log. */
#include <stdio.h>

#include "base/log.h"
#include "base/rand.h"
#include "link/link_impl.h"

#define TELL_EVERY_MS 60000
#define REFUSALS_MAX  100 /* told one by one in that time */

const char *holt_link_limit_option(enum holt_link_limit limit) {
  static const char *const options[] = {
#define X(name, option) option,
      HOLT_LIMITS(X)
#undef X
  };
  return options[limit];
}

static uint64_t value_of(const struct holt_links_config *config, enum holt_link_limit limit) {
  const uint64_t values[HOLT_LIMIT_COUNT] = {
      [HOLT_LIMIT_CONNECTIONS] = config->max_connections,
      [HOLT_LIMIT_HOST_CONNECTIONS] = config->max_connections_per_host,
      [HOLT_LIMIT_HANDSHAKES] = config->max_handshakes,
      [HOLT_LIMIT_HOST_HANDSHAKES] = config->max_handshakes_per_host,
      [HOLT_LIMIT_RATE] = config->handshake_rate,
      [HOLT_LIMIT_HOST_RATE] = config->handshake_rate_per_host,
      [HOLT_LIMIT_HANDSHAKE_TIME] = config->handshake_timeout_ms,
      [HOLT_LIMIT_BUFFER] = config->buffer_max,
      [HOLT_LIMIT_PEERS] = config->max_peers,
      [HOLT_LIMIT_CLIENTS] = config->max_clients,
      [HOLT_LIMIT_FRAME] = config->frame_max,
      [HOLT_LIMIT_FLOOD] = config->flood_rate,
      [HOLT_LIMIT_MEMORY] = config->max_link_memory,
  };
  return values[limit];
}

bool holt_links_limit(const struct holt_links *links, enum holt_link_limit limit, struct holt_limit *out) {
  *out = (struct holt_limit){.max = value_of(&links->config, limit), .reached = links->limited[limit].count};
  switch (limit) {
  case HOLT_LIMIT_CONNECTIONS:
    out->used = links->door.connections;
    return true;
  case HOLT_LIMIT_HANDSHAKES:
    out->used = links->door.shaking;
    return true;
  case HOLT_LIMIT_PEERS:
    out->used = holt__links_live(links);
    return true;
  case HOLT_LIMIT_CLIENTS:
    out->used = links->client_count;
    return true;
  case HOLT_LIMIT_MEMORY:
    out->used = holt_links_memory(links);
    return true;
  default:
    return false;
  }
}

/* What is not let in, with the limit's value. */
static void describe(const struct holt_links_config *config, enum holt_link_limit limit, char text[128]) {
  static const char *const formats[HOLT_LIMIT_COUNT] = {
      [HOLT_LIMIT_CONNECTIONS] = "more than %llu open connections",
      [HOLT_LIMIT_HOST_CONNECTIONS] = "more than %llu open connections from one address",
      [HOLT_LIMIT_HANDSHAKES] = "more than %llu unfinished handshakes",
      [HOLT_LIMIT_HOST_HANDSHAKES] = "more than %llu unfinished handshakes from one address",
      [HOLT_LIMIT_RATE] = "more than %llu new connections a second",
      [HOLT_LIMIT_HOST_RATE] = "more than %llu new connections a second from one address",
      [HOLT_LIMIT_HANDSHAKE_TIME] = "handshakes of more than %llu ms",
      [HOLT_LIMIT_PEERS] = "more than %llu links",
      [HOLT_LIMIT_CLIENTS] = "more than %llu clients",
      [HOLT_LIMIT_FRAME] = "frames of more than %llu bytes",
      [HOLT_LIMIT_FLOOD] = "more than %llu frames a second that carry nothing or ignore flow control",
      [HOLT_LIMIT_MEMORY] = "more than %llu bytes for all links together",
  };
  int len = snprintf(text, 128, formats[limit], (unsigned long long)value_of(config, limit));
  if (len > 0 && len < 128) snprintf(text + len, 128 - (size_t)len, " (%s)", holt_link_limit_option(limit));
}

/* --- Telling -------------------------------------------------------------------------------------- */

static void tell(struct holt_links *links, enum holt_link_limit limit) {
  struct holt_limited *limited = &links->limited[limit];
  struct holt_err err;
  char what[128];
  describe(&links->config, limit, what);
  holt_err_set(&err, HOLT_ELIMIT, "this node does not take %s: reached %llu time%s, the last time by %s",
               what, (unsigned long long)limited->untold, limited->untold == 1 ? "" : "s", limited->where);
  limited->untold = 0;
  limited->told_ms = holt_env_now_ms(links->env) | 1;
  if (links->ops->on_refused != NULL) links->ops->on_refused(links->arg, limited->where, &err);
}

/* Whether the same was told of that address since refusals->since_ms; from now on it was. */
static bool was_told(struct holt_refusals *refusals, const char *where, const struct holt_err *err) {
  uint64_t key = holt_hash_bytes(holt__door_key(where), err->message, strlen(err->message)) | 1;
  for (size_t i = 0; i < HOLT_REFUSALS_KEPT; i++)
    if (refusals->keys[i] == key) return true;
  refusals->keys[refusals->told % HOLT_REFUSALS_KEPT] = key;
  return false;
}

void holt__links_refused(struct holt_links *links, const char *where, const struct holt_err *err) {
  struct holt_refusals *refusals = &links->refusals;
  uint64_t now = holt_env_now_ms(links->env);
  if (links->is_closed || links->ops->on_refused == NULL) return;
  if (now >= refusals->since_ms + TELL_EVERY_MS && refusals->untold == 0)
    *refusals = (struct holt_refusals){.since_ms = now};
  if (!was_told(refusals, where, err) && refusals->told < REFUSALS_MAX) {
    refusals->told++;
    links->ops->on_refused(links->arg, where, err);
    return;
  }
  refusals->untold++;
  if (!holt_timer_is_active(&links->limit_timer)) holt_timer_start(&links->limit_timer, TELL_EVERY_MS);
}

static void tell_refusals(struct holt_links *links) {
  struct holt_err err;
  holt_err_set(&err, HOLT_EREFUSED, "%llu more connections were refused",
               (unsigned long long)links->refusals.untold);
  links->refusals = (struct holt_refusals){.since_ms = holt_env_now_ms(links->env)};
  links->ops->on_refused(links->arg, "", &err);
}

static void on_timer(void *arg) {
  struct holt_links *links = arg;
  if (links->refusals.untold > 0) tell_refusals(links);
  for (int limit = 0; limit < HOLT_LIMIT_COUNT; limit++)
    if (limit != HOLT_LIMIT_BUFFER && links->limited[limit].untold > 0)
      tell(links, (enum holt_link_limit)limit);
}

void holt__links_limited(struct holt_links *links, enum holt_link_limit limit, uint64_t count,
                         const char *where) {
  struct holt_limited *limited = &links->limited[limit];
  if (count == 0 || links->is_closed) return;
  limited->count += count;
  limited->untold += count;
  snprintf(limited->where, sizeof limited->where, "%.63s", where);
  if (limited->told_ms == 0)
    tell(links, limit);
  else if (!holt_timer_is_active(&links->limit_timer))
    holt_timer_start(&links->limit_timer, TELL_EVERY_MS);
}

void holt_links_note_too_large(struct holt_links *links) {
  links->limited[HOLT_LIMIT_FRAME].count++;
}

void holt__link_overflowed(struct holt_link *link) {
  struct holt_limited *limited = &link->links->limited[HOLT_LIMIT_BUFFER];
  uint64_t now = holt_env_now_ms(link->links->env);
  limited->count++;
  limited->untold++;
  if (limited->told_ms != 0 && now < limited->told_ms + TELL_EVERY_MS) return;
  holt_log(HOLT_LOG_WARN,
           "%s: peer '%s' is away and its buffer is full: the oldest events are dropped, %llu so far since "
           "the last such "
           "line; more may follow, and the event 'dropped' counts all (buffer_max, buffer_bytes)",
           link->links->config.name, holt_link_label(link), (unsigned long long)limited->untold);
  limited->untold = 0;
  limited->told_ms = now | 1;
}

/* --- The door ------------------------------------------------------------------------------------- */

void holt__links_open_door(struct holt_links *links) {
  struct holt_links_config *config = &links->config;
  uint64_t least = config->frame_max;
  /* Who has set large buffers, and no limit for all, means to use them. */
  if (config->max_link_memory == HOLT_LINK_MEMORY && config->buffer_bytes > least)
    least = config->buffer_bytes;
  if (config->max_link_memory / 4 < least)
    config->max_link_memory = least < UINT64_MAX / 4 ? 4 * least : UINT64_MAX;
  uint64_t connections = (uint64_t)config->max_peers + config->max_handshakes;
  if (config->takes_clients) connections += config->max_clients;
  if (config->max_connections == 0)
    config->max_connections = connections < UINT32_MAX ? (uint32_t)connections : UINT32_MAX;
  if (config->max_connections_per_host == 0) config->max_connections_per_host = config->max_connections;
  struct holt_door_config door = {.connections_max = config->max_connections,
                                  .connections_host_max = config->max_connections_per_host,
                                  .handshakes_max = config->max_handshakes,
                                  .handshakes_host_max = config->max_handshakes_per_host,
                                  .rate = config->handshake_rate,
                                  .host_rate = config->handshake_rate_per_host};
  holt__door_init(&links->door, &door, holt_env_now_ms(links->env));
  holt_timer_init(&links->limit_timer, links->env, on_timer, links);
}

static void turn_away(struct holt_links *links, struct holt_stream *stream, enum holt_link_limit limit) {
  struct holt_reason reason = {0};
  struct holt_writer body = {0}, out = {0};
  char what[128];
  describe(&links->config, limit, what);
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

bool holt__links_admit(struct holt_links *links, struct holt_stream *stream, struct holt_door_pass *pass) {
  enum holt_link_limit limit =
      holt__door_enter(&links->door, stream->peer, holt_env_now_ms(links->env), pass);
  if (limit == HOLT_LIMIT_COUNT) return true;
  char where[sizeof stream->peer];
  memcpy(where, stream->peer, sizeof where);
  turn_away(links, stream, limit);
  holt__links_limited(links, limit, 1, where);
  return false;
}
