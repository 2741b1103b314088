/* rights.c - what the remote may do here, and how both sides learn that it may not.
 *
 * The last answer of each right is kept: events of one subject follow each other. What was refused is told
 * once a minute for each name, and of TOLD_MAX names at most, so that no neighbour can fill a log. */
#include "net/link/rights.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"
#include "net/link/remote/remote_impl.h"
#include "net/wire/direct.h"
#include "net/wire/subject.h"

#define TOLD_MAX 16
#define TOLD_MS  60000

struct answer {
  char name[256];
  size_t len; /* 0: none yet */
  bool is_allowed;
};

struct holt_rights {
  struct holt_identity *identity; /* whose answers these are; one reference */
  struct answer last[HOLT_RIGHT_COUNT];
  uint64_t told_since_ms;
  uint64_t told[TOLD_MAX]; /* hashes of what was told since then */
  size_t told_count;
};

void holt__rights_free(struct holt_rights *rights) {
  if (rights == NULL) return;
  holt_identity_release(rights->identity);
  free(rights);
}

static struct holt_rights *rights_of(struct holt_link *link) {
  if (link->rights == NULL) link->rights = holt_alloc(sizeof *link->rights);
  return link->rights;
}

static bool ask(struct holt_link *link, enum holt_right right, const char *name, size_t len) {
  struct holt_rights *rights = rights_of(link);
  if (rights->identity != link->identity) {
    holt_identity_release(rights->identity);
    rights->identity = holt_identity_retain(link->identity);
    memset(rights->last, 0, sizeof rights->last);
  }
  struct answer *last = &rights->last[right];
  if (len > 0 && last->len == len && memcmp(last->name, name, len) == 0) return last->is_allowed;
  bool is_allowed = holt_rules_allow(link->identity->rules, right, name, len);
  if (len > sizeof last->name) return is_allowed;
  memcpy(last->name, name, len);
  last->len = len;
  last->is_allowed = is_allowed;
  return is_allowed;
}

/* A node needs no rule to answer a request that is addressed to it alone. */
static bool is_own_subject(const struct holt_link *link, const char *name, size_t len) {
  uint64_t boot = holt_direct_boot(holt_buf(name, len));
  return boot != 0 && boot == holt_link_boot(link);
}

bool holt_link_may(struct holt_link *link, enum holt_right right, const char *name, size_t len) {
  if (link->identity == NULL || link->identity->rules == NULL) return true;
  if (right == HOLT_MAY_SERVE && is_own_subject(link, name, len)) return true;
  return ask(link, right, name, len);
}

struct holt_identity *holt_link_retain_identity(const struct holt_link *link) {
  return holt_identity_retain(link->identity);
}

bool holt_link_may_put(struct holt_link *link, const char *name, size_t len) {
  static const char *const INNER[] = {"holt.>", "workflow.*.jobs", "workflow.*.jobs.dead",
                                      "workflow.*.replies", "workflow.*.runs"};
  if (!holt_link_may(link, HOLT_MAY_PRODUCE, name, len)) return false;
  for (size_t i = 0; i < sizeof INNER / sizeof *INNER; i++)
    if (holt_subject_match(INNER[i], strlen(INNER[i]), name, len)) return false;
  return true;
}

bool holt_link_may_all(const struct holt_link *link, enum holt_right right) {
  return link->identity == NULL || holt_rules_allow_all(link->identity->rules, right);
}

bool holt_link_may_any(const struct holt_link *link, enum holt_right right) {
  return link->identity == NULL || holt_rules_allow_any(link->identity->rules, right);
}

/* --- Telling -------------------------------------------------------------------------------------- */

static bool is_news(struct holt_link *link, uint64_t hash) {
  struct holt_rights *rights = rights_of(link);
  uint64_t now = holt_env_now_ms(link->links->env);
  if (rights->told_count > 0 && now - rights->told_since_ms >= TOLD_MS) rights->told_count = 0;
  if (rights->told_count == 0) rights->told_since_ms = now;
  for (size_t i = 0; i < rights->told_count; i++)
    if (rights->told[i] == hash) return false;
  if (rights->told_count == TOLD_MAX) return false;
  rights->told[rights->told_count++] = hash;
  return true;
}

/* Names may have any bytes; a line of a log has none that end or colour it. */
static int say(struct holt_err *err, const char *node, enum holt_right right, const char *name, size_t len,
               const char *by) {
  char shown[256];
  size_t shown_len = len < sizeof shown ? len : sizeof shown - 1;
  for (size_t i = 0; i < shown_len; i++) shown[i] = (uint8_t)name[i] < ' ' || name[i] == 0x7f ? '?' : name[i];
  shown[shown_len] = '\0';
  return holt_err_set(err, HOLT_EDENIED, "node '%s' may not %s '%s' (rules of its certificate)%s%s", node,
                      holt_right_word(right), shown, by[0] == '\0' ? "" : ", says node ", by);
}

int holt_link_denied_err(const struct holt_link *link, enum holt_right right, const char *name, size_t len,
                         struct holt_err *err) {
  return say(err, link->name, right, name, len, "");
}

/* A node is refused 'share' only if it has neither part of that permission, and one part is often enough. */
static void warn_denied(const struct holt_err *err, enum holt_right right) {
  const char *advice = "; it needs the permission 'append' to write entries, or 'fetch' to read them";
  holt_log(HOLT_LOG_WARN, "%s%s", err->message, right == HOLT_MAY_SHARE ? advice : "");
}

/* Only nodes with a certificate have rules, and these know the message. */
void holt_link_deny(struct holt_link *link, enum holt_right right, const char *name, size_t len) {
  struct holt_err err;
  if (!is_news(link, holt_hash_bytes(1 + right, name, len))) return;
  say(&err, link->name, right, name, len, "");
  warn_denied(&err, right);
  struct holt_msg *msg = holt_link_is_up(link) ? holt_msg_new(HOLT_WIRE_DENIED, len + 1) : NULL;
  if (msg == NULL) return;
  msg->data[0] = (uint8_t)right;
  memcpy(msg->data + 1, name, len);
  msg->is_quiet = true;
  msg->born_ms = holt_env_now_ms(link->links->env);
  holt_link_send(link, HOLT_LANE_BUS, msg);
  holt_msg_release(msg);
}

void holt_link_on_denied(struct holt_link *link, const char *self, struct holt_buf body) {
  struct holt_err err;
  if (body.len < 2 || body.data[0] >= HOLT_RIGHT_COUNT) return;
  if (!is_news(link, holt_hash_bytes(1 + HOLT_RIGHT_COUNT, body.data, body.len))) return;
  say(&err, self, (enum holt_right)body.data[0], (const char *)body.data + 1, body.len - 1, link->name);
  warn_denied(&err, (enum holt_right)body.data[0]);
}

void holt_link_withhold(struct holt_link *link, bool (*is_withheld)(void *arg, const struct holt_msg *msg),
                        void *arg) {
  holt__resend_withhold(link->resend, is_withheld, arg);
}
