#include "net/access/rules.h"

#include <stdlib.h>

#include "base/mem.h"
#include "net/wire/subject.h"

#define QUOTED_MAX 100     /* bytes of a faulty rule that the error quotes */
#define LOCK       "lock:" /* the lock NAME is the object lock:NAME */
#define SCHEDULE   "holt.schedule."
#define DEAD       ".dead"

struct rule {
  bool is_deny;
  bool is_of_locks; /* the pattern is for what follows LOCK */
  enum holt_right right;
  const char *pattern; /* in `text` of its rules */
  size_t len;
};

struct holt_rules {
  char *text;
  bool is_of_token;
  bool is_closed; /* there is an "allow": what none covers is denied */
  size_t count, cap;
  struct rule *list;
};

static const char *const words[HOLT_RIGHT_COUNT] = {
    [HOLT_MAY_EMIT] = "emit",       [HOLT_MAY_HEAR] = "hear",   [HOLT_MAY_CALL] = "call",
    [HOLT_MAY_SERVE] = "serve",     [HOLT_MAY_WRITE] = "write", [HOLT_MAY_JOIN] = "join",
    [HOLT_MAY_SHARE] = "share",     [HOLT_MAY_USE] = "use",     [HOLT_MAY_READ] = "read",
    [HOLT_MAY_PRODUCE] = "produce", [HOLT_MAY_FETCH] = "fetch", [HOLT_MAY_APPEND] = "append",
};

const char *holt_right_word(enum holt_right right) {
  return words[right];
}

/* --- Reading -------------------------------------------------------------------------------------- */

static bool is_blank(char c) {
  return c == ' ' || c == '\t' || c == '\r';
}

static struct holt_buf trim(struct holt_buf text) {
  while (text.len > 0 && is_blank((char)text.data[0])) text = holt_buf(text.data + 1, text.len - 1);
  while (text.len > 0 && is_blank((char)text.data[text.len - 1])) text.len--;
  return text;
}

/* The first word of `rest`, which then begins behind the blanks after it. */
static struct holt_buf take_word(struct holt_buf *rest) {
  size_t len = 0;
  while (len < rest->len && !is_blank((char)rest->data[len])) len++;
  struct holt_buf word = holt_buf(rest->data, len);
  *rest = trim(holt_buf(rest->data + len, rest->len - len));
  return word;
}

static bool is_word(struct holt_buf word, const char *text) {
  return word.len == strlen(text) && memcmp(word.data, text, word.len) == 0;
}

enum holt_right holt_right_named(struct holt_buf word) {
  enum holt_right right = 0;
  while (right < HOLT_RIGHT_COUNT && !is_word(word, words[right])) right++;
  return right;
}

static int refuse(struct holt_buf line, struct holt_err *err, const char *why) {
  bool is_long = line.len > QUOTED_MAX;
  return holt_err_set(err, HOLT_EINVAL, "the rule '%.*s%s' %s", is_long ? QUOTED_MAX : (int)line.len,
                      (const char *)line.data, is_long ? "…" : "", why);
}

static int read_rule(struct holt_buf line, bool is_of_token, struct rule *out, struct holt_err *err) {
  struct holt_buf rest = line;
  struct holt_buf effect = take_word(&rest), verb = take_word(&rest), pattern = take_word(&rest);
  *out = (struct rule){
      .is_deny = is_word(effect, "deny"), .pattern = (const char *)pattern.data, .len = pattern.len};
  if (!out->is_deny && !is_word(effect, "allow"))
    return refuse(line, err, "begins with neither 'allow' nor 'deny'");
  out->is_of_locks = is_of_token && is_word(verb, "lock");
  out->right = out->is_of_locks ? HOLT_MAY_WRITE : holt_right_named(verb);
  if (out->right == HOLT_RIGHT_COUNT)
    return refuse(line, err,
                  "needs one of the verbs emit, hear, call, serve, read, write, produce, use, join, fetch, "
                  "append and share");
  if (pattern.len == 0) return refuse(line, err, "has no pattern; '>' covers every name");
  if (rest.len > 0) return refuse(line, err, "has more than one pattern; each needs a rule of its own");
  if (holt_subject_check(out->pattern, out->len, true, err) == 0) return 0;
  holt_err_prefix(err, "a rule to %s '%s'", (const char *)(out->is_deny ? "deny" : "allow"),
                  words[out->right]);
  return HOLT_EINVAL;
}

static void add(struct holt_rules *rules, struct rule rule) {
  if (rules->count == rules->cap) {
    rules->cap = rules->cap == 0 ? 8 : rules->cap * 2;
    rules->list = holt_realloc(rules->list, rules->cap * sizeof *rules->list);
  }
  rules->list[rules->count++] = rule;
  if (!rule.is_deny) rules->is_closed = true;
}

static int read_all(struct holt_rules *rules, size_t len, struct holt_err *err) {
  for (size_t start = 0; start < len;) {
    size_t end = start;
    while (end < len && rules->text[end] != '\n' && rules->text[end] != ';') end++;
    struct holt_buf line = trim(holt_buf(rules->text + start, end - start));
    struct rule rule;
    if (line.len > 0) {
      if (read_rule(line, rules->is_of_token, &rule, err) != 0) return HOLT_EINVAL;
      add(rules, rule);
    }
    start = end + 1;
  }
  return 0;
}

static int read_text(struct holt_buf text, bool is_of_token, struct holt_rules **out, struct holt_err *err) {
  *out = NULL;
  if (text.len == 0) return 0;
  struct holt_rules *rules = holt_alloc(sizeof *rules);
  *rules = (struct holt_rules){.text = holt_strndup((const char *)text.data, text.len),
                               .is_of_token = is_of_token};
  int rc = read_all(rules, text.len, err);
  if (rc == 0 && rules->count > 0) {
    *out = rules;
    return 0;
  }
  holt_rules_free(rules);
  return rc;
}

int holt_rules_read(struct holt_buf text, struct holt_rules **out, struct holt_err *err) {
  if (text.len <= HOLT_RULES_BYTES_MAX) return read_text(text, false, out, err);
  *out = NULL;
  return holt_err_set(err, HOLT_EINVAL, "the rules have %zu bytes, at most %d are allowed", text.len,
                      HOLT_RULES_BYTES_MAX);
}

int holt_rules_read_token(struct holt_buf text, struct holt_rules **out, struct holt_err *err) {
  return read_text(text, true, out, err);
}

void holt_rules_free(struct holt_rules *rules) {
  if (rules == NULL) return;
  free(rules->list);
  free(rules->text);
  free(rules);
}

/* --- Asking --------------------------------------------------------------------------------------- */

static bool includes(enum holt_right right, enum holt_right part) {
  if (right == part) return true;
  if (right == HOLT_MAY_WRITE) return part == HOLT_MAY_READ || part == HOLT_MAY_PRODUCE;
  if (right == HOLT_MAY_SHARE) return part == HOLT_MAY_FETCH || part == HOLT_MAY_APPEND;
  return right == HOLT_MAY_JOIN && part == HOLT_MAY_USE;
}

/* Rules that only deny keep a node from the objects with "deny join", so that covers its use as a client. */
static bool is_about(const struct holt_rules *rules, const struct rule *rule, enum holt_right right) {
  if (!rules->is_closed && rule->right == HOLT_MAY_JOIN && right == HOLT_MAY_USE) return true;
  if (rule->right == HOLT_MAY_SHARE) return includes(HOLT_MAY_SHARE, right);
  if (rule->is_deny && right == HOLT_MAY_PRODUCE) return includes(HOLT_MAY_WRITE, rule->right);
  return rule->is_deny ? includes(right, rule->right) : includes(rule->right, right);
}

/* A member holds all objects, so a node that may not read one of them joins no cluster. */
static bool bars_joining(const struct rule *rule, enum holt_right right) {
  return right == HOLT_MAY_JOIN && rule->is_deny && rule->right == HOLT_MAY_READ;
}

static bool begins_with(const char *name, size_t len, const char *start) {
  return len >= strlen(start) && memcmp(name, start, strlen(start)) == 0;
}

static bool is_dead_queue_of_schedule(const char *name, size_t len) {
  return len > strlen(SCHEDULE DEAD) && begins_with(name, len, SCHEDULE) &&
         memcmp(name + len - strlen(DEAD), DEAD, strlen(DEAD)) == 0;
}

static bool covers(const struct rule *rule, const char *name, size_t len) {
  if (rule->is_of_locks)
    return begins_with(name, len, LOCK) &&
           holt_subject_match(rule->pattern, rule->len, name + strlen(LOCK), len - strlen(LOCK));
  if (holt_subject_match(rule->pattern, rule->len, name, len)) return true;
  return includes(HOLT_MAY_WRITE, rule->right) && is_dead_queue_of_schedule(name, len) &&
         holt_subject_match(rule->pattern, rule->len, name, len - strlen(DEAD));
}

static bool covers_all(const struct rule *rule) {
  return !rule->is_of_locks && rule->len == 1 && rule->pattern[0] == '>';
}

bool holt_rules_allow(const struct holt_rules *rules, enum holt_right right, const char *name, size_t len) {
  if (rules == NULL) return true;
  bool is_allowed = !rules->is_closed;
  for (size_t i = 0; i < rules->count; i++) {
    const struct rule *rule = &rules->list[i];
    if (bars_joining(rule, right)) return false;
    if (!is_about(rules, rule, right) || (is_allowed && !rule->is_deny)) continue;
    if (!covers(rule, name, len)) continue;
    if (rule->is_deny) return false;
    is_allowed = true;
  }
  return is_allowed;
}

bool holt_rules_allow_all(const struct holt_rules *rules, enum holt_right right) {
  if (rules == NULL) return true;
  bool is_allowed = !rules->is_closed;
  for (size_t i = 0; i < rules->count; i++) {
    const struct rule *rule = &rules->list[i];
    if (bars_joining(rule, right)) return false;
    if (!is_about(rules, rule, right)) continue;
    if (rule->is_deny) return false;
    if (covers_all(rule)) is_allowed = true;
  }
  return is_allowed;
}

bool holt_rules_allow_any(const struct holt_rules *rules, enum holt_right right) {
  if (rules == NULL) return true;
  bool is_allowed = !rules->is_closed;
  for (size_t i = 0; i < rules->count; i++) {
    const struct rule *rule = &rules->list[i];
    if (!is_about(rules, rule, right)) continue;
    if (rule->is_deny && covers_all(rule)) return false;
    if (!rule->is_deny) is_allowed = true;
  }
  return is_allowed;
}

/* The first word of a pattern, which then begins behind it. From its ">" or its end on, each word is "*". */
static struct holt_buf take_level(struct holt_buf *pattern) {
  struct holt_buf word = holt_buf(pattern->data, 0);
  while (word.len < pattern->len && pattern->data[word.len] != '.') word.len++;
  if (word.len == 0 || is_word(word, ">")) return holt_buf_text("*");
  size_t taken = word.len + (word.len < pattern->len);
  *pattern = holt_buf(pattern->data + taken, pattern->len - taken);
  return word;
}

/* Try the most general subject of each length that two patterns share. A "*" in that subject stands for a
 * word that no rule names. */
static bool allows_shared(const struct holt_rules *rules, enum holt_right right, struct holt_buf pattern,
                          struct holt_buf other) {
  char subject[HOLT_SUBJECT_MAX + 1];
  struct holt_buf rest = pattern;
  for (size_t len = 0;; subject[len++] = '.') {
    struct holt_buf word = take_level(&rest), others = take_level(&other);
    if (is_word(word, "*")) word = others;
    if (len + word.len > HOLT_SUBJECT_MAX) return false;
    memcpy(subject + len, word.data, word.len);
    len += word.len;
    if (holt_subject_match((const char *)pattern.data, pattern.len, subject, len) &&
        holt_rules_allow(rules, right, subject, len))
      return true;
  }
}

bool holt_rules_allow_some(const struct holt_rules *rules, enum holt_right right, struct holt_buf pattern) {
  if (rules == NULL) return true;
  if (!rules->is_closed) return allows_shared(rules, right, pattern, holt_buf_text(">"));
  for (size_t i = 0; i < rules->count; i++) {
    const struct rule *rule = &rules->list[i];
    if (!rule->is_deny && is_about(rules, rule, right) &&
        allows_shared(rules, right, pattern, holt_buf(rule->pattern, rule->len)))
      return true;
  }
  return false;
}
