/* view.c - the view `events`, for people who open the store with SQLite. holt itself never reads it.
 *
 * It takes the rows of the logs apart with SQLite's own functions, so it costs nothing until it is queried.
 * It finds positions and keys by the index of keys; the names of the authors' nodes are stored for it. */
#include <stdio.h>

#include "journal/storage/storage.h"

/* SQL has no function for the value of a byte, and no variables: instr() and json_each() of a number serve.
 * The layouts are in logstore_impl.h and dag/entry.h. */
/* clang-format off */
#define BYTE(at)  "instr(bytes, substr(items, " at ", 1))"
#define U32(at)   "(" BYTE(at) " | (" BYTE(at " + 1") " << 8) | (" BYTE(at " + 2") " << 16) | (" BYTE(at " + 3") " << 24))"
#define U48(at)   "(" U32(at) " | (" BYTE(at " + 4") " << 32) | (" BYTE(at " + 5") " << 40))"
#define LAST(at, n) " WHEN substr(items, " at " + " #n " - 1, 1) < x'80' THEN " #n
#define BEHIND_VARINT(at) at " + CASE" LAST(at, 1) LAST(at, 2) LAST(at, 3) LAST(at, 4) LAST(at, 5) " ELSE 6 END"
#define PROVEN_TO "(SELECT CAST(value AS INTEGER) FROM authors WHERE key = CAST(lower(hex(author)) AS BLOB))"

static const char EVENTS[] =
    "SELECT position, time, (SELECT CAST(value AS TEXT) FROM authors WHERE key = author)\n"
    "    || iif(" PROVEN_TO " < 0, '?', '') AS node,\n"
    "  lower(hex(author)) AS author, sequence, name,\n"
    /* As a subquery it keeps conditions on it out of the union. SQLite would reverse their order there, and
     * `name = 'A' AND payload ->> 'x'` would meet payloads that are no JSON. */
    "  (SELECT CASE WHEN name = 'EventPeer' THEN json_object('$hex', lower(hex(payload)))\n"
    "    WHEN json_valid(CAST(payload AS TEXT)) THEN CAST(payload AS TEXT) ELSE payload END) AS payload,\n"
    "  journal, key AS event_key,\n" /* `key` would clash with that of json_each in a join */
    "  iif(json_valid(CAST(payload AS TEXT)), CAST(payload AS TEXT), NULL) AS json,\n"
    "  sequence <= ifnull(" PROVEN_TO ", 0) AS proven\n"
    "FROM (SELECT journal, position, logs.key,\n"
    "    strftime('%Y-%m-%d %H:%M:%f', " U48("t.value") " / 1000.0, 'unixepoch') AS time,\n"
    "    substr(items, e.value + 2, 32) AS author,\n"
    "    " U48("e.value + 34") " AS sequence,\n"
    "    CAST(substr(items, t.value + 9, p.value - t.value - 9) AS TEXT) AS name,\n"
    "    substr(items, p.value + 4, " U32("p.value") ") AS payload\n"
    "  FROM logs CROSS JOIN json_each(start) AS item\n"
    "    CROSS JOIN json_each(" BEHIND_VARINT("item.value + 2") ") AS n\n"
    "    CROSS JOIN json_each(" BEHIND_VARINT("n.value") " + " BYTE("item.value + 1") " % 2 * 64) AS e\n"
    "    CROSS JOIN json_each(e.value + 75 + 72 * " BYTE("e.value + 74") ") AS t\n"
    "    CROSS JOIN json_each(t.value + 9 + " BYTE("t.value + 8") ") AS p\n"
    "  WHERE substr(items, e.value + 1, 1) = x'02'\n"
    /* A union stays a subquery under GROUP BY, which else sorts a whole page for each event. Conditions still
     * reach the indexes inside it. */
    "  UNION ALL SELECT '', CAST(0 AS INTEGER), CAST('' AS TEXT), '', '', 0, CAST('' AS TEXT), '' WHERE 0)";

/* The entries of one journal: its name, the position, the key, the row of the log and the place in that. In
 * these texts @ stands for the name of the log, and ? for the journal's. */
static const char INDEXED[] =
    "SELECT '?' AS journal, k.position, key, items,"
    " json_extract(starts, '$[' || (k.position - l.position) || ']') AS start"
    " FROM \"@/keys\" AS k CROSS JOIN \"@\" AS l"
    " ON l.position = (SELECT max(position) FROM \"@\" WHERE position <= k.position)";
/* One that an older release wrote has no index before it is opened. */
static const char UNINDEXED[] =
    "SELECT '?' AS journal, CAST(position + s.key AS INTEGER) AS position, CAST(NULL AS TEXT) AS key, items,"
    " s.value + 0 AS start FROM \"@\", json_each(starts) AS s";
/* clang-format on */

static void write_text(struct holt_writer *w, const char *text) {
  holt_write_bytes(w, text, strlen(text));
}

static void write_escaped(struct holt_writer *w, const char *text, uint8_t quote) {
  for (; *text != '\0'; holt_write_u8(w, (uint8_t)*text++))
    if ((uint8_t)*text == quote) holt_write_u8(w, quote);
}

enum { UNION_MAX = 400 }; /* SQLite takes 500 terms in one */

struct logs {
  struct holt_journals *all;
  struct holt_writer *sql;
  unsigned count;
  const char *added; /* The journal that is about to be made, until its term is written. */
};

enum { TABLE_BYTES = HOLT_LOGSTORE_NAME_MAX + 8 };

static const char *log_table(const char *journal, char out[TABLE_BYTES]) {
  snprintf(out, TABLE_BYTES, "%s/log", journal);
  return out;
}

/* The store lists journals in the order of their tables. */
static bool is_listed_before(const char *journal, const char *other) {
  char table[TABLE_BYTES], other_table[TABLE_BYTES];
  return strcmp(log_table(journal, table), log_table(other, other_table)) < 0;
}

/* Asking the store costs a statement, for each journal at each opening. */
static bool has_index(const struct holt_journals *all, const char *name) {
  HOLT_LIST_EACH(&all->journals, at, next) {
    const struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    if (strcmp(j->name, name) == 0) return holt_logstore_has_keys(j->log);
  }
  return holt_logstore_keys_state(all->kv, name) == HOLT_KV_KEYS_WHOLE;
}

static void write_term(struct logs *logs, const char *journal, const char *term) {
  struct holt_writer *w = logs->sql;
  if (++logs->count % UNION_MAX == 0) write_text(w, ") UNION ALL SELECT * FROM (");
  char table[TABLE_BYTES], name[HOLT_KV_SQL_NAME];
  holt_kv_sql_name(log_table(journal, table), name);
  if (w->data[w->len - 1] != '(') write_text(w, "\n  UNION ALL ");
  for (const char *at = term; *at != '\0'; at++) {
    if (*at == '?')
      write_escaped(w, journal, '\'');
    else if (*at == '@')
      write_escaped(w, name, '"');
    else
      holt_write_u8(w, (uint8_t)*at);
  }
}

static void write_log(void *arg, const char *journal) {
  struct logs *logs = arg;
  if (logs->added != NULL && is_listed_before(logs->added, journal)) {
    write_term(logs, logs->added, INDEXED);
    logs->added = NULL;
  }
  write_term(logs, journal, has_index(logs->all, journal) ? INDEXED : UNINDEXED);
}

int holt__view_query(struct holt_journals *all, const char *added, struct holt_writer *sql,
                     struct holt_err *err) {
  struct logs logs = {.all = all, .sql = sql, .added = added};
  char digits[3];
  write_text(sql, "WITH logs AS (SELECT *, x'");
  for (unsigned byte = 1; byte <= UINT8_MAX; byte++) {
    snprintf(digits, sizeof digits, "%02x", byte);
    write_text(sql, digits);
  }
  write_text(sql, "' AS bytes\n  FROM (SELECT * FROM (");
  int rc = holt_journals_each(all, write_log, &logs, err);
  if (logs.added != NULL) write_term(&logs, logs.added, INDEXED);
  write_text(sql, ")))\n");
  holt_write_bytes(sql, EVENTS, sizeof EVENTS);
  return rc;
}

int holt__view_define(struct holt_journals *all, struct holt_err *err) {
  struct holt_writer sql = {0};
  int rc = holt__view_query(all, NULL, &sql, err);
  if (rc == 0) rc = holt_kv_view(all->kv, HOLT__VIEW, (const char *)sql.data, err);
  holt_writer_free(&sql);
  return rc;
}

/* --- Names of nodes ------------------------------------------------------------------------------------- */

int holt__view_name(const struct holt_journals *all, struct holt_kv_txn *txn, const uint8_t *author,
                    const char *node) {
  return holt_kv_put(txn, holt__journals_names_table(all), holt_buf(author, HOLT_DAG_KEY),
                     holt_buf_text(node));
}

/* Under the key in hexadecimal digits stands the number of the last proven entry, or -1 for a disputed name.
 */
int holt__view_proven(const struct holt_journals *all, struct holt_kv_txn *txn, const char *author_hex,
                      uint64_t proven_to, bool is_disputed) {
  char digits[24] = "-1";
  if (!is_disputed) snprintf(digits, sizeof digits, "%llu", (unsigned long long)(proven_to & INT64_MAX));
  return holt_kv_put(txn, holt__journals_names_table(all), holt_buf_text(author_hex), holt_buf_text(digits));
}
