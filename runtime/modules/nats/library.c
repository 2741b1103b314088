/* library.c - see library.h. */
#include "nats/library.h"

#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "nats/compat.h"
#include "nats/tls.h"

enum {
  READ_BYTES = 64 * 1024
}; /* more than a record of TLS, so OpenSSL keeps nothing back that poll misses */

struct subscription {
  struct holt_list node;
  uint32_t number;
  natsSubscription *handle;
};

/* --- Settings --------------------------------------------------------------------------------------------
 */

/* libnats frees the copy. */
static natsStatus give_jwt(char **out, char **problem, void *jwt) {
  (void)problem;
  *out = strdup(jwt);
  return *out != NULL ? NATS_OK : NATS_NO_MEMORY;
}

/* A server without authentication sends no nonce and ignores the signature, but nats_Sign() needs a text. */
static natsStatus sign_nonce(char **problem, unsigned char **signature, int *len, const char *nonce,
                             void *seed) {
  (void)problem;
  return nats_Sign(seed, nonce != NULL && nonce[0] != '\0' ? nonce : "-", signature, len);
}

/* Without reconnects and pings of its own, libnats touches the socket only from the session's thread. */
natsStatus holt__nats_configure(natsOptions *options, const struct holt_nats_settings *settings) {
  const char *const *texts = settings->texts;
  natsStatus status = natsOptions_SetURL(options, texts[HOLT_NATS_URL]);
  if (status == NATS_OK) status = natsOptions_SetAllowReconnect(options, false);
  if (status == NATS_OK) status = natsOptions_SetPingInterval(options, 0);
  if (status == NATS_OK) status = natsOptions_SetSendAsap(options, true);
  if (status == NATS_OK) status = natsOptions_SetIOBufSize(options, READ_BYTES);
  if (status == NATS_OK) status = natsOptions_SetTimeout(options, settings->timeout_ms);
  if (status == NATS_OK) status = natsOptions_SetNoEcho(options, !settings->has_echo);
  if (status == NATS_OK) status = natsOptions_SetName(options, texts[HOLT_NATS_NAME]);
  if (status == NATS_OK)
    status = natsOptions_SetUserInfo(options, texts[HOLT_NATS_USER], texts[HOLT_NATS_PASSWORD]);
  if (status == NATS_OK) status = natsOptions_SetToken(options, texts[HOLT_NATS_TOKEN]);
  if (status == NATS_OK && texts[HOLT_NATS_JWT] != NULL)
    status = natsOptions_SetUserCredentialsCallbacks(options, give_jwt, (void *)texts[HOLT_NATS_JWT],
                                                     sign_nonce, (void *)texts[HOLT_NATS_SEED]);
  if (status == NATS_OK && (settings->is_tls || texts[HOLT_NATS_SERVER_NAME] != NULL))
    status = holt__nats_configure_tls(options, settings);
  return status;
}

/* --- From the loop ---------------------------------------------------------------------------------------
 */

static const char *read_optional(const uint8_t **at) {
  const char *text = holt__nats_read_text(at, NULL);
  return text[0] != '\0' ? text : NULL;
}

static natsStatus publish(natsConnection *connection, const uint8_t *at, const uint8_t *end) {
  size_t len;
  const char *subject = holt__nats_read_text(&at, NULL);
  const char *reply = read_optional(&at);
  const char *body = holt__nats_read_text(&at, &len);
  if (at == end && reply == NULL) return natsConnection_Publish(connection, subject, body, (int)len);
  natsMsg *message = NULL;
  natsStatus status = natsMsg_Create(&message, subject, reply, body, (int)len);
  while (status == NATS_OK && at < end) {
    const char *name = holt__nats_read_text(&at, NULL);
    status = natsMsgHeader_Add(message, name, holt__nats_read_text(&at, NULL));
  }
  if (status == NATS_OK) status = natsConnection_PublishMsg(connection, message);
  natsMsg_Destroy(message);
  return status;
}

static natsStatus subscribe(natsConnection *connection, struct holt_list *list, const uint8_t *at) {
  struct subscription *s = calloc(1, sizeof *s);
  if (s == NULL) return NATS_NO_MEMORY;
  s->number = holt__nats_read_number(&at);
  const char *subject = holt__nats_read_text(&at, NULL);
  const char *queue = read_optional(&at);
  natsStatus status = queue != NULL
                          ? natsConnection_QueueSubscribeSync(&s->handle, connection, subject, queue)
                          : natsConnection_SubscribeSync(&s->handle, connection, subject);
  if (status != NATS_OK) {
    free(s);
    return status;
  }
  holt_list_push(list, &s->node);
  return natsSubscription_SetPendingLimits(s->handle, -1, -1); /* it holds the messages of one read */
}

static void unsubscribe(struct subscription *s) {
  holt_list_remove(&s->node);
  natsSubscription_Destroy(s->handle);
  free(s);
}

static struct subscription *find(struct holt_list *list, uint32_t number) {
  HOLT_LIST_EACH(list, node, next) {
    struct subscription *s = HOLT_CONTAINER(node, struct subscription, node);
    if (s->number == number) return s;
  }
  return NULL;
}

natsStatus holt__nats_perform(natsConnection *connection, struct holt__nats_subscriptions *subscriptions,
                              const uint8_t *at, const uint8_t *end) {
  enum holt__nats_record type = *at++;
  if (type == HOLT__NATS_PUBLISH) return publish(connection, at, end);
  if (type == HOLT__NATS_SUBSCRIBE) return subscribe(connection, &subscriptions->list, at);
  struct subscription *s = find(&subscriptions->list, holt__nats_read_number(&at));
  if (s == NULL) return NATS_OK;
  if (type == HOLT__NATS_DRAIN) return natsSubscription_Drain(s->handle);
  unsubscribe(s);
  return NATS_OK;
}

void holt__nats_subscriptions_close(struct holt__nats_subscriptions *subscriptions) {
  for (struct holt_list *node; (node = holt_list_shift(&subscriptions->list)) != NULL;)
    unsubscribe(HOLT_CONTAINER(node, struct subscription, node));
  natsStatistics_Destroy(subscriptions->statistics);
}

/* --- To the loop -----------------------------------------------------------------------------------------
 */

void holt__nats_write_message(struct holt_writer *out, uint32_t number, natsMsg *message) {
  size_t place = holt__nats_begin(out, HOLT__NATS_MESSAGE);
  holt_write_u32(out, number);
  holt__nats_write_string(out, natsMsg_GetSubject(message));
  holt__nats_write_string(out, natsMsg_GetReply(message));
  holt__nats_write_text(out, holt_buf(natsMsg_GetData(message), (size_t)natsMsg_GetDataLength(message)));
  holt__nats_write_headers(out, message);
  holt__nats_end(out, place);
  natsMsg_Destroy(message);
}

/* The search ends once it has found as many messages as the connection has received. */
void holt__nats_collect(natsConnection *connection, struct holt__nats_subscriptions *subscriptions,
                        struct holt_writer *out) {
  struct holt_list *list = &subscriptions->list;
  uint64_t found = subscriptions->received;
  if (natsConnection_GetStats(connection, subscriptions->statistics) != NATS_OK) return;
  (void)natsStatistics_GetCounts(subscriptions->statistics, &subscriptions->received, NULL, NULL, NULL, NULL);
  for (struct holt_list *node = list->next, *next; node != list && found < subscriptions->received;
       node = next) {
    struct subscription *s = HOLT_CONTAINER(node, struct subscription, node);
    uint64_t count = 0;
    next = node->next;
    if (natsSubscription_QueuedMsgs(s->handle, &count) != NATS_OK || count == 0) continue;
    found += count;
    for (natsMsg *message; count > 0; count--)
      if (natsSubscription_NextMsg(&message, s->handle, 0) == NATS_OK)
        holt__nats_write_message(out, s->number, message);
    holt_list_remove(node);
    holt_list_push(list->next, node); /* in front of the first */
  }
}

static int code_of(natsStatus status) {
  switch (status) {
  case NATS_NO_SERVER:
    return HOLT_EREFUSED;
  case NATS_SYS_ERROR:
    return HOLT_EUNREACHABLE;
  case NATS_TIMEOUT:
    return HOLT_ETIMEOUT;
  case NATS_CONNECTION_AUTH_FAILED:
  case NATS_NOT_PERMITTED:
    return HOLT_EPERMISSION;
  case NATS_SECURE_CONNECTION_WANTED:
    return HOLT_ENOTLS;
  case NATS_SSL_ERROR:
    return HOLT_EINSECURE;
  case NATS_MAX_PAYLOAD:
    return HOLT_ETOOLARGE;
  case NATS_NO_SERVER_SUPPORT:
    return HOLT_EUNSUPPORTED;
  case NATS_NO_MEMORY:
    return HOLT_ENOMEM;
  case NATS_SLOW_CONSUMER:
    return HOLT_EFULL;
  case NATS_OK:
  case NATS_IO_ERROR:
  case NATS_CONNECTION_CLOSED:
  case NATS_STALE_CONNECTION:
    return HOLT_ERESET;
  default:
    return HOLT_EPROTOCOL;
  }
}

void holt__nats_write_error(struct holt_writer *out, enum holt__nats_record type, natsStatus status,
                            const char *text, uint32_t ordinal) {
  size_t place = holt__nats_begin(out, type);
  holt__nats_write_string(out, holt_err_word(code_of(status)));
  holt__nats_write_string(out, text != NULL && text[0] != '\0' ? text : natsStatus_GetText(status));
  holt_write_u32(out, ordinal);
  holt__nats_end(out, place);
}
