/* limits.c - counts how often each limit is reached, and reports that and refusals without flooding the log.
 *
 * - A limit is reported when it is first reached, and then once a minute at most, with the count and the last
 *   address.
 * - Other refusals are reported one by one, the same one of an address once a minute, up to a hundred a
 *   minute. Beyond that only their number is reported. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/log_limit.h"
#include "base/mem.h"
#include "base/rand.h"
#include "net/link/core/core.h"
#include "net/link/core/ingress.h"

#define TELL_EVERY_MS 60000
#define REFUSALS_MAX  100 /* told one by one in that time */
#define REFUSALS_KEPT 32

/* How often a limit was reached, and what has not been told of that. */
struct counter {
  uint64_t count, untold;
  bool was_told;
  char where[64]; /* the last one */
};

/* Refused connections that were told and those that were not, since a time. */
struct refusals {
  uint64_t since_ms, untold;
  uint64_t keys[REFUSALS_KEPT]; /* of address and sentence: the same one is told once */
  unsigned told;
};

struct holt__limits {
  struct counter counters[HOLT_LIMIT_COUNT];
  struct refusals refusals;
  struct holt_log_limit overflow_warning;
  struct holt_timer timer; /* tells what has not been told */
};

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
      [HOLT_LIMIT_BUFFER] = config->buffer_max == HOLT_ANY_COUNT ? config->buffer_bytes : config->buffer_max,
      [HOLT_LIMIT_PEERS] = config->max_peers,
      [HOLT_LIMIT_CLIENTS] = config->max_clients,
      [HOLT_LIMIT_FRAME] = config->frame_max,
      [HOLT_LIMIT_FLOOD] = config->flood_rate,
      [HOLT_LIMIT_MEMORY] = config->max_link_memory,
  };
  return values[limit];
}

struct holt_limit holt__limit_get(const struct holt_links *links, enum holt_link_limit limit) {
  return (struct holt_limit){.max = value_of(&links->config, limit),
                             .reached = links->limits->counters[limit].count};
}

void holt__limit_describe(const struct holt_links_config *config, enum holt_link_limit limit,
                          char text[128]) {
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

/* --- Reporting ----------------------------------------------------------------------------------------- */

static void tell(struct holt_links *links, enum holt_link_limit limit) {
  struct counter *limited = &links->limits->counters[limit];
  struct holt_err err;
  char what[128];
  holt__limit_describe(&links->config, limit, what);
  holt_err_set(&err, HOLT_ELIMIT, "this node does not take %s: reached %llu time%s, the last time by %s",
               what, (unsigned long long)limited->untold, limited->untold == 1 ? "" : "s", limited->where);
  limited->untold = 0;
  limited->was_told = true;
  if (links->ops->on_refused != NULL) links->ops->on_refused(links->arg, limited->where, &err);
}

/* Whether the same was told of that address since refusals->since_ms; from now on it was. */
static bool was_told(struct refusals *refusals, const char *where, const struct holt_err *err) {
  uint64_t key = holt_hash_bytes(holt__ingress_key(where), err->message, strlen(err->message)) | 1;
  for (size_t i = 0; i < REFUSALS_KEPT; i++)
    if (refusals->keys[i] == key) return true;
  refusals->keys[refusals->told % REFUSALS_KEPT] = key;
  return false;
}

void holt__links_refused(struct holt_links *links, const char *where, const struct holt_err *err) {
  struct refusals *refusals = &links->limits->refusals;
  uint64_t now = holt_env_now_ms(links->env);
  if (links->is_closed || links->ops->on_refused == NULL) return;
  if (now >= refusals->since_ms + TELL_EVERY_MS && refusals->untold == 0)
    *refusals = (struct refusals){.since_ms = now};
  if (!was_told(refusals, where, err) && refusals->told < REFUSALS_MAX) {
    refusals->told++;
    links->ops->on_refused(links->arg, where, err);
    return;
  }
  refusals->untold++;
  if (!holt_timer_is_active(&links->limits->timer)) holt_timer_start(&links->limits->timer, TELL_EVERY_MS);
}

static void tell_refusals(struct holt_links *links) {
  struct holt_err err;
  holt_err_set(&err, HOLT_EREFUSED, "%llu more connections were refused",
               (unsigned long long)links->limits->refusals.untold);
  links->limits->refusals = (struct refusals){.since_ms = holt_env_now_ms(links->env)};
  links->ops->on_refused(links->arg, "", &err);
}

static void on_timer(void *arg) {
  struct holt_links *links = arg;
  if (links->limits->refusals.untold > 0) tell_refusals(links);
  for (int limit = 0; limit < HOLT_LIMIT_COUNT; limit++)
    if (limit != HOLT_LIMIT_BUFFER && links->limits->counters[limit].untold > 0)
      tell(links, (enum holt_link_limit)limit);
}

void holt__links_limited(struct holt_links *links, enum holt_link_limit limit, uint64_t count,
                         const char *where) {
  struct counter *limited = &links->limits->counters[limit];
  if (count == 0 || links->is_closed) return;
  limited->count += count;
  limited->untold += count;
  snprintf(limited->where, sizeof limited->where, "%.63s", where);
  if (!limited->was_told)
    tell(links, limit);
  else if (!holt_timer_is_active(&links->limits->timer))
    holt_timer_start(&links->limits->timer, TELL_EVERY_MS);
}

bool holt_links_has_buffer_max(const struct holt_links *links) {
  return links->config.buffer_max != HOLT_ANY_COUNT;
}

void holt__links_overflowed(struct holt_links *links, const char *label) {
  struct counter *limited = &links->limits->counters[HOLT_LIMIT_BUFFER];
  uint64_t now = holt_env_now_ms(links->env);
  limited->count++;
  limited->untold++;
  if (!holt_log_limit_admits(&links->limits->overflow_warning, now)) return;
  holt_log(HOLT_LOG_WARN,
           "%s: peer '%s' is away and its buffer is full: the oldest events are dropped, %llu so far since "
           "the last such line; more may follow. The event 'dropped' reports each loss; to buffer more, "
           "raise %s",
           links->config.name, label, (unsigned long long)limited->untold,
           holt_links_has_buffer_max(links) ? "buffer_max or buffer_bytes" : "buffer_bytes");
  limited->untold = 0;
}

void holt__limit_count(struct holt_links *links, enum holt_link_limit limit) {
  links->limits->counters[limit].count++;
}

void holt_links_note_too_large(struct holt_links *links) {
  holt__limit_count(links, HOLT_LIMIT_FRAME);
}

/* --- Life ---------------------------------------------------------------------------------------------- */

void holt__limits_init(struct holt_links *links) {
  links->limits = holt_alloc(sizeof *links->limits);
  holt_timer_init(&links->limits->timer, links->env, on_timer, links);
}

void holt__limits_stop(struct holt_links *links) {
  holt_timer_stop(&links->limits->timer);
}

void holt__limits_free(struct holt_links *links) {
  holt__limits_stop(links);
  free(links->limits);
}
