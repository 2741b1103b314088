/* session.h - one connection to one NATS server, on threads of its own.
 *
 * Call from the loop's thread. No call waits for the network, and none reaches libnats. A session does not
 * reconnect: it ends with the record DOWN. */
#ifndef HOLT_NATS_SESSION_H
#define HOLT_NATS_SESSION_H

#include "nats/records.h"

enum holt_nats_text {
  HOLT_NATS_URL,
  HOLT_NATS_ADDRESS, /* numeric; this and the port are those of the URL */
  HOLT_NATS_PORT,
  HOLT_NATS_INBOX, /* the pattern of the subjects of replies */
  HOLT_NATS_NAME,  /* libnats puts this and the next three into JSON as they are: escape them */
  HOLT_NATS_USER,
  HOLT_NATS_PASSWORD,
  HOLT_NATS_TOKEN,
  HOLT_NATS_JWT,
  HOLT_NATS_SEED,      /* it signs the server's nonce; both or none of these two */
  HOLT_NATS_AUTHORITY, /* a file, as the next one */
  HOLT_NATS_KEYS,
  HOLT_NATS_SERVER_NAME, /* in the certificate, if it is not the address */
  HOLT_NATS_TEXTS
};

struct holt_nats_settings {
  const char *texts[HOLT_NATS_TEXTS]; /* copied; all but the first four may be NULL */
  int64_t timeout_ms;                 /* for the login */
  bool is_tls;                        /* else only if the server requires it */
  bool is_unverified;
  bool has_echo;
};

struct holt_nats_session;

/* Begin to connect. The session writes to the eventfd `news` (copied) when it has records, or room.
 * Errors: HOLT_ELIMIT    closed sessions with this URL still wait for a login;
 *         HOLT_ENOFILES, HOLT_ENOMEM. */
int holt_nats_session_open(const struct holt_nats_settings *settings, int news,
                           struct holt_nats_session **out);

/* Whether it takes records: it is connected, and has begun with the last ones. */
bool holt_nats_session_has_room(struct holt_nats_session *session);

/* Hand it records, after has_room. They are taken, and `records` is left empty. */
void holt_nats_session_give(struct holt_nats_session *session, struct holt_writer *records);

/* Replace the content of `records` by what has arrived. While 256 KiB wait, the session does not read. */
void holt_nats_session_take(struct holt_nats_session *session, struct holt_writer *records);

/* Cut the connection. The session frees itself when its threads have ended. */
void holt_nats_session_close(struct holt_nats_session *session);

#endif /* HOLT_NATS_SESSION_H */
