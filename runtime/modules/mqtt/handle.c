/* handle.c - the Lua module holt.mqtt.handle: one connection of libmosquitto, for a loop that Lua drives.
 *
 * - The socket lies in an epoll descriptor, which the loop watches and which outlasts the connections.
 * - libmosquitto only queues packets, acknowledgements too; handle:write sends them.
 * - It calls back into a C buffer, which Lua empties with handle:take.
 * - A packet beyond a limit of the CONNACK is refused here: the library miscounts sizes, and drops `retain`.
 * - Pings bypass the library, which would send the queued acknowledgements with them, and would end a
 *   connection whose PINGRESP waits behind unread messages.
 * - The connection fails: handle:failure says why. The next one starts afresh, so nothing is sent again. */
#include <errno.h>
#include <lauxlib.h>
#include <lua.h>
#include <mosquitto.h>
#include <mqtt_protocol.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/size.h"
#include "mqtt/tls.h"

#define HANDLE "holt.mqtt.handle"
#define ORIGIN "holt-origin" /* a user property */

enum { READ_BYTES = 1024 * 1024, READ_PACKETS = 2048, WINDOW = 256, WINDOW_V3 = 20 };
enum news_kind { NEWS_MESSAGE = 1, NEWS_PUBLISHED, NEWS_SUBSCRIBED };

/* Its texts follow it: topic, payload, origin. */
struct news {
  enum news_kind kind;
  uint32_t number; /* of the packet; of a message: the subscription's identifier, or 0 */
  int code;        /* the reason; of a message: QoS, and 4 if it is retained */
  size_t lens[3];
};

/* What the broker has announced. */
struct limits {
  uint32_t packet_bytes;
  uint16_t window; /* unacknowledged messages */
  uint16_t keepalive_s;
  uint8_t qos, has_retain, has_wildcards, has_groups, has_identifiers;
};

struct handle {
  struct mosquitto *mosq; /* NULL between connections */
  int epoll;
  uint32_t watched;
  struct holt_writer news;
  size_t news_count;
  struct holt_err failure;
  struct holt__mqtt_tls tls;
  bool is_v5, is_accepted, has_session;
  bool is_writing; /* the library may have written a part of a packet */
  bool is_silent;  /* nothing has arrived since the last ping */
  struct limits limits;
};

/* --- Failures: the first one counts --- */

static void fail(struct handle *h, int code, const char *text) {
  if (h->failure.code == 0) (void)holt_err_set(&h->failure, code, "%s", text);
}

static void fail_system(struct handle *h, int number) {
  bool is_unreachable = number == EHOSTUNREACH || number == ENETUNREACH;
  int code = number == ECONNREFUSED ? HOLT_EREFUSED : is_unreachable ? HOLT_EUNREACHABLE : HOLT_ERESET;
  if (number == ETIMEDOUT) code = HOLT_ETIMEOUT;
  fail(h, code, number != 0 ? strerror(number) : "the connection was closed");
}

static void fail_tls(struct handle *h, int code) {
  int result = h->tls.verify_result, alert = h->tls.alert;
  const char *reason = ERR_reason_error_string(ERR_peek_error());
  char text[160];
  if (result == X509_V_ERR_HOSTNAME_MISMATCH || result == X509_V_ERR_IP_ADDRESS_MISMATCH)
    code = HOLT_EWRONGNAME;
  else if (result != X509_V_OK)
    code = result == X509_V_ERR_CERT_HAS_EXPIRED ? HOLT_EEXPIRED : HOLT_EAUTHORITY;
  else if (alert == SSL_AD_CERTIFICATE_REQUIRED)
    code = HOLT_ENOCERTIFICATE;
  else if (alert == SSL_AD_UNKNOWN_CA ||
           (alert >= SSL_AD_BAD_CERTIFICATE && alert <= SSL_AD_CERTIFICATE_UNKNOWN))
    code = HOLT_EPERMISSION;
  if (alert != 0) reason = SSL_alert_desc_string_long(alert);
  if (code == HOLT_ENOCERTIFICATE) reason = "the broker wants a client certificate";
  if (result != X509_V_OK) reason = X509_verify_cert_error_string(result);
  snprintf(text, sizeof text, "TLS: %s", reason != NULL ? reason : "the connection was closed");
  fail(h, code, text);
}

static void check(struct handle *h, int rc) {
  if (rc == MOSQ_ERR_SUCCESS) return;
  if (rc == MOSQ_ERR_TLS || (rc == MOSQ_ERR_ERRNO && errno == EPROTO))
    fail_tls(h, HOLT_ERESET);
  else if (rc == MOSQ_ERR_ERRNO)
    fail_system(h, errno);
  else
    fail(h, rc == MOSQ_ERR_CONN_LOST || rc == MOSQ_ERR_NO_CONN ? HOLT_ERESET : HOLT_EPROTOCOL,
         mosquitto_strerror(rc));
  ERR_clear_error();
}

/* The code for a CONNACK or a DISCONNECT. `passing`: that of a reason which another attempt may not meet. */
static int code_of(int reason, int passing) {
  switch (reason) {
  case CONNACK_REFUSED_BAD_USERNAME_PASSWORD:
  case CONNACK_REFUSED_NOT_AUTHORIZED:
  case MQTT_RC_BAD_USERNAME_OR_PASSWORD:
  case MQTT_RC_NOT_AUTHORIZED:
  case MQTT_RC_BANNED:
  case MQTT_RC_BAD_AUTHENTICATION_METHOD:
    return HOLT_EPERMISSION;
  case CONNACK_REFUSED_PROTOCOL_VERSION:
  case MQTT_RC_UNSUPPORTED_PROTOCOL_VERSION:
    return HOLT_EVERSION;
  case CONNACK_REFUSED_IDENTIFIER_REJECTED:
  case MQTT_RC_CLIENTID_NOT_VALID:
  case MQTT_RC_TOPIC_FILTER_INVALID:
  case MQTT_RC_TOPIC_NAME_INVALID:
  case MQTT_RC_PACKET_TOO_LARGE:
  case MQTT_RC_PAYLOAD_FORMAT_INVALID:
  case MQTT_RC_RETAIN_NOT_SUPPORTED:
  case MQTT_RC_QOS_NOT_SUPPORTED:
  case MQTT_RC_SHARED_SUBS_NOT_SUPPORTED:
  case MQTT_RC_SUBSCRIPTION_IDS_NOT_SUPPORTED:
  case MQTT_RC_WILDCARD_SUBS_NOT_SUPPORTED:
    return HOLT_EINVAL;
  default:
    return passing;
  }
}

static void fail_reason(struct handle *h, int reason, int passing, const char *verb) {
  const char *words =
      reason < MQTT_RC_UNSPECIFIED ? mosquitto_connack_string(reason) : mosquitto_reason_string(reason);
  char text[160];
  snprintf(text, sizeof text, "the broker %s: %s (reason %d)", verb, words, reason);
  fail(h, code_of(reason, passing), text);
}

/* --- What libmosquitto calls --- */

static void add_news(struct handle *h, struct news news) {
  holt_write_bytes(&h->news, &news, sizeof news);
  h->news_count++;
}

static void read_limits(struct limits *limits, const mosquitto_property *given) {
  uint16_t keepalive_s = 0;
  (void)mosquitto_property_read_int32(given, MQTT_PROP_MAXIMUM_PACKET_SIZE, &limits->packet_bytes, false);
  (void)mosquitto_property_read_int16(given, MQTT_PROP_RECEIVE_MAXIMUM, &limits->window, false);
  (void)mosquitto_property_read_int16(given, MQTT_PROP_SERVER_KEEP_ALIVE, &keepalive_s, false);
  (void)mosquitto_property_read_byte(given, MQTT_PROP_MAXIMUM_QOS, &limits->qos, false);
  (void)mosquitto_property_read_byte(given, MQTT_PROP_RETAIN_AVAILABLE, &limits->has_retain, false);
  (void)mosquitto_property_read_byte(given, MQTT_PROP_WILDCARD_SUB_AVAILABLE, &limits->has_wildcards, false);
  (void)mosquitto_property_read_byte(given, MQTT_PROP_SHARED_SUB_AVAILABLE, &limits->has_groups, false);
  (void)mosquitto_property_read_byte(given, MQTT_PROP_SUBSCRIPTION_ID_AVAILABLE, &limits->has_identifiers,
                                     false);
  if (limits->window > WINDOW) limits->window = WINDOW;
  if (keepalive_s > 0 && keepalive_s < limits->keepalive_s) limits->keepalive_s = keepalive_s;
}

static void on_connect(struct mosquitto *mosq, void *arg, int reason, int flags,
                       const mosquitto_property *properties) {
  struct handle *h = arg;
  if (reason != 0) {
    fail_reason(h, reason, HOLT_EREFUSED, "refuses the login");
    return;
  }
  h->is_accepted = true;
  h->has_session = flags & 1;
  read_limits(&h->limits, properties);
  unsigned patience_ms = 2000U * h->limits.keepalive_s; /* for a socket that is too full for a ping */
  (void)setsockopt(mosquitto_socket(mosq), IPPROTO_TCP, TCP_USER_TIMEOUT, &patience_ms, sizeof patience_ms);
}

static void on_disconnect(struct mosquitto *mosq, void *arg, int reason) {
  (void)mosq;
  if (reason >= MQTT_RC_UNSPECIFIED) fail_reason(arg, reason, HOLT_ERESET, "ends the connection");
}

static void on_publish(struct mosquitto *mosq, void *arg, int mid, int reason,
                       const mosquitto_property *properties) {
  (void)mosq, (void)properties;
  add_news(arg, (struct news){.kind = NEWS_PUBLISHED, .number = (uint32_t)mid, .code = reason});
}

static void on_subscribe(struct mosquitto *mosq, void *arg, int mid, int count, const int *granted) {
  (void)mosq;
  int code = count > 0 ? granted[0] : MQTT_RC_UNSPECIFIED;
  add_news(arg, (struct news){.kind = NEWS_SUBSCRIBED, .number = (uint32_t)mid, .code = code});
}

/* Returned, or NULL; the caller frees it. */
static char *origin_of(const mosquitto_property *at) {
  for (bool is_next = false; at != NULL; is_next = true) {
    char *name = NULL, *value = NULL;
    at = mosquitto_property_read_string_pair(at, MQTT_PROP_USER_PROPERTY, &name, &value, is_next);
    bool is_origin = name != NULL && strcmp(name, ORIGIN) == 0;
    free(name);
    if (is_origin) return value;
    free(value);
  }
  return NULL;
}

/* A message is news once for each subscription that it names. */
static void on_message(struct mosquitto *mosq, void *arg, const struct mosquitto_message *message,
                       const mosquitto_property *properties) {
  struct handle *h = arg;
  char *origin = origin_of(properties);
  const char *texts[3] = {message->topic, message->payload, origin};
  struct news news = {.kind = NEWS_MESSAGE,
                      .code = message->qos | (message->retain ? 4 : 0),
                      .lens = {texts[0] != NULL ? strlen(texts[0]) : 0, (size_t)message->payloadlen,
                               origin != NULL ? strlen(origin) : 0}};
  const mosquitto_property *at =
      mosquitto_property_read_varint(properties, MQTT_PROP_SUBSCRIPTION_IDENTIFIER, &news.number, false);
  (void)mosq;
  do {
    add_news(h, news);
    for (int i = 0; i < 3; i++)
      if (texts[i] != NULL) holt_write_bytes(&h->news, texts[i], news.lens[i]);
    at = mosquitto_property_read_varint(at, MQTT_PROP_SUBSCRIPTION_IDENTIFIER, &news.number, true);
  } while (at != NULL && h->news.len < 16 * (size_t)READ_BYTES);
  free(origin);
}

/* --- The socket --- */

static struct handle *check_handle(lua_State *L) {
  struct handle *h = luaL_checkudata(L, 1, HANDLE);
  luaL_argcheck(L, h->epoll >= 0, 1, "the MQTT handle has been garbage-collected");
  return h;
}

static bool is_open(struct handle *h) {
  if (h->mosq == NULL || mosquitto_socket(h->mosq) < 0) fail_system(h, 0);
  return h->failure.code == 0;
}

static void watch(struct handle *h, bool wants_write) {
  struct epoll_event event = {.events = EPOLLIN | (wants_write ? EPOLLOUT : 0)};
  if (!is_open(h) || event.events == h->watched) return;
  if (epoll_ctl(h->epoll, h->watched != 0 ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, mosquitto_socket(h->mosq),
                &event) != 0)
    fail_system(h, errno);
  h->watched = event.events;
}

static void cork(struct handle *h, int is_corked) {
  (void)setsockopt(mosquitto_socket(h->mosq), IPPROTO_TCP, TCP_CORK, &is_corked, sizeof is_corked);
}

static bool is_ready(struct handle *h, short event) {
  struct pollfd socket = {.fd = mosquitto_socket(h->mosq), .events = event};
  return poll(&socket, 1, 0) > 0;
}

/* libmosquitto takes a failed TLS handshake for one that goes on, so we drive it. True: packets can flow.
 * With TLS 1.3 the verdict on our certificate follows the handshake, and a failed write would hide it. */
static bool shake_hands(struct handle *h) {
  SSL *ssl = mosquitto_ssl_get(h->mosq);
  char byte;
  if (h->is_accepted || ssl == NULL) return true;
  ERR_clear_error();
  errno = 0;
  bool was_finished = SSL_is_init_finished(ssl);
  if (was_finished || SSL_do_handshake(ssl) == 1) {
    if (SSL_peek(ssl, &byte, 1) <= 0 && h->tls.alert != 0) fail_tls(h, HOLT_EPROTOCOL);
    ERR_clear_error();
    if (!was_finished) { /* libmosquitto 2.0.11 writes the CONNECT only after a read */
      check(h, mosquitto_loop_read(h->mosq, 1));
      watch(h, true);
    }
    return h->failure.code == 0;
  }
  int error = SSL_get_error(ssl, -1);
  if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE)
    watch(h, error == SSL_ERROR_WANT_WRITE);
  else if (error == SSL_ERROR_SYSCALL && h->tls.verify_result == X509_V_OK)
    fail_system(h, errno == EPIPE ? ECONNREFUSED : errno); /* the library's first attempt took the error */
  else
    fail_tls(h, HOLT_EPROTOCOL);
  ERR_clear_error();
  return false;
}

/* handle:write(): send what is queued, as far as the socket takes it */
static int l_write(lua_State *L) {
  struct handle *h = check_handle(L);
  if (!is_open(h) || !shake_hands(h)) return 0;
  if (!h->is_accepted || mosquitto_want_write(h->mosq)) {
    cork(h, 1); /* the library writes each packet alone */
    check(h, mosquitto_loop_write(h->mosq, 1));
    cork(h, 0);
  }
  h->is_writing = mosquitto_want_write(h->mosq);
  watch(h, h->is_writing);
  return 0;
}

/* handle:ping(): send a ping and nothing else. The connection fails if nothing has come since the last ping.
 */
static int l_ping(lua_State *L) {
  static const uint8_t ping[] = {CMD_PINGREQ, 0};
  struct handle *h = check_handle(L);
  if (!h->is_accepted || !is_open(h)) return 0;
  if (h->is_silent && !is_ready(h, POLLIN)) {
    fail(h, HOLT_ETIMEOUT, "the broker does not answer a ping");
    return 0;
  }
  h->is_silent = !h->is_writing && is_ready(h, POLLOUT);
  if (!h->is_silent) return 0;
  SSL *ssl = mosquitto_ssl_get(h->mosq);
  errno = 0;
  ssize_t sent = ssl != NULL ? SSL_write(ssl, ping, sizeof ping)
                             : send(mosquitto_socket(h->mosq), ping, sizeof ping, MSG_NOSIGNAL);
  if (sent != (ssize_t)sizeof ping) fail_system(h, errno);
  ERR_clear_error();
  return 0;
}

/* handle:read(most): read until about so many pieces of news wait, or the login has succeeded */
static int l_read(lua_State *L) {
  struct handle *h = check_handle(L);
  size_t most = holt_size((uint64_t)luaL_checkinteger(L, 2));
  bool was_accepted = h->is_accepted;
  bool is_dry = false;
  if (h->is_silent && is_open(h) && is_ready(h, POLLIN)) h->is_silent = false; /* a part of a packet counts */
  for (int i = 0; is_open(h) && shake_hands(h); i++) {
    const SSL *ssl = mosquitto_ssl_get(h->mosq);
    size_t before = h->news_count;
    bool is_enough = is_dry || i >= READ_PACKETS || before >= most || h->news.len >= READ_BYTES ||
                     h->is_accepted != was_accepted;
    if (is_enough && (ssl == NULL || SSL_pending(ssl) == 0)) break;
    errno = 0;
    int rc = mosquitto_loop_read(h->mosq, 1);
    is_dry = errno == EAGAIN && h->news_count == before; /* queueing an acknowledgement sets EAGAIN too */
    h->is_silent = h->is_silent && is_dry;
    check(h, rc);
  }
  return 0;
}

/* handle:take() -> { kind, number, code, topic, payload, origin | false, … }, its length */
static int l_take(lua_State *L) {
  struct handle *h = check_handle(L);
  lua_Integer count = 0;
  lua_createtable(L, (int)h->news_count * 6, 0);
  for (size_t at = 0; at < h->news.len;) {
    struct news news;
    memcpy(&news, h->news.data + at, sizeof news);
    at += sizeof news;
    const lua_Integer numbers[3] = {news.kind, news.number, news.code};
    for (int i = 0; i < 3; i++) {
      lua_pushinteger(L, numbers[i]);
      lua_rawseti(L, -2, ++count);
    }
    for (int i = 0; i < 3; at += news.lens[i++]) {
      if (news.kind == NEWS_MESSAGE && (i < 2 || news.lens[i] > 0))
        lua_pushlstring(L, (const char *)h->news.data + at, news.lens[i]);
      else
        lua_pushboolean(L, 0);
      lua_rawseti(L, -2, ++count);
    }
  }
  if (h->news.len > 2 * (size_t)READ_BYTES) holt_writer_free(&h->news);
  h->news.len = h->news_count = 0;
  lua_pushinteger(L, count);
  return 2;
}

/* handle:failure() -> code, text | nothing */
static int l_failure(lua_State *L) {
  struct handle *h = check_handle(L);
  if (is_open(h)) return 0;
  lua_pushstring(L, holt_err_word(h->failure.code));
  lua_pushstring(L, h->failure.message);
  return 2;
}

/* handle:login() -> window, has_session, keepalive | nothing yet */
static int l_login(lua_State *L) {
  const struct handle *h = check_handle(L);
  if (!h->is_accepted) return 0;
  lua_pushinteger(L, h->limits.window);
  lua_pushboolean(L, h->has_session);
  lua_pushinteger(L, h->limits.keepalive_s);
  return 3;
}

/* --- Packets: each returns its number | nil, code, text --- */

static int push_refused(lua_State *L, int code, const char *text) {
  lua_pushnil(L);
  lua_pushstring(L, holt_err_word(code));
  lua_pushstring(L, text);
  return 3;
}

static int push_queued(lua_State *L, int rc, int mid) {
  bool is_large = rc == MOSQ_ERR_PAYLOAD_SIZE || rc == MOSQ_ERR_OVERSIZE_PACKET;
  if (rc != 0) return push_refused(L, is_large ? HOLT_ETOOLARGE : HOLT_EINVAL, mosquitto_strerror(rc));
  lua_pushinteger(L, mid);
  return 1;
}

static int push_too_large(lua_State *L, const struct handle *h, size_t bytes) {
  return push_refused(L, HOLT_ETOOLARGE,
                      lua_pushfstring(L, "the packet has %I bytes, and the broker takes %I",
                                      (lua_Integer)bytes, (lua_Integer)h->limits.packet_bytes));
}

static size_t varint_bytes(size_t value) {
  size_t bytes = 1;
  while ((value >>= 7) > 0) bytes++;
  return bytes;
}

static size_t packet_bytes(const struct handle *h, size_t fields_bytes, size_t properties_bytes) {
  size_t rest = fields_bytes + (h->is_v5 ? varint_bytes(properties_bytes) + properties_bytes : 0);
  return 1 + varint_bytes(rest) + rest;
}

/* handle:publish(topic, payload, qos, retain, origin?) */
static int l_publish(lua_State *L) {
  const struct handle *h = check_handle(L);
  size_t len;
  const char *topic = luaL_checkstring(L, 2), *payload = luaL_checklstring(L, 3, &len);
  int qos = (int)luaL_checkinteger(L, 4), mid = 0;
  const char *origin = luaL_optstring(L, 6, NULL);
  size_t bytes = packet_bytes(h, 2 + strlen(topic) + (qos > 0 ? 2 : 0) + len,
                              origin != NULL ? 5 + strlen(ORIGIN) + strlen(origin) : 0);
  if (bytes > h->limits.packet_bytes) return push_too_large(L, h, bytes);
  if (qos > h->limits.qos)
    return push_refused(L, HOLT_EINVAL,
                        lua_pushfstring(L, "the broker takes at most qos = %d", h->limits.qos));
  if (lua_toboolean(L, 5) && !h->limits.has_retain)
    return push_refused(L, HOLT_EINVAL, "the broker retains no messages: publish without 'retain'");
  mosquitto_property *properties = NULL;
  int rc = MOSQ_ERR_SUCCESS;
  if (origin != NULL && h->is_v5)
    rc = mosquitto_property_add_string_pair(&properties, MQTT_PROP_USER_PROPERTY, ORIGIN, origin);
  if (rc == 0)
    rc = mosquitto_publish_v5(h->mosq, &mid, topic, (int)len, payload, qos, lua_toboolean(L, 5), properties);
  mosquitto_property_free_all(&properties);
  return push_queued(L, rc, mid);
}

/* handle:subscribe(filter, qos, identifier, is_renewal): with version 5, a renewal gets the retained messages
 * only if the session lacks the filter */
static int l_subscribe(lua_State *L) {
  const struct handle *h = check_handle(L);
  const char *filter = luaL_checkstring(L, 2);
  int qos = (int)luaL_checkinteger(L, 3), mid = 0, rc = 0;
  uint32_t identifier = (uint32_t)luaL_checkinteger(L, 4);
  int options = h->is_v5 && lua_toboolean(L, 5) ? MQTT_SUB_OPT_SEND_RETAIN_NEW : 0;
  size_t bytes =
      packet_bytes(h, 5 + strlen(filter), h->limits.has_identifiers ? 1 + varint_bytes(identifier) : 0);
  if (bytes > h->limits.packet_bytes) return push_too_large(L, h, bytes);
  if (!h->limits.has_wildcards && strpbrk(filter, "+#") != NULL)
    return push_refused(L, HOLT_EINVAL, "the broker has no wildcards: subscribe to each topic");
  if (!h->limits.has_groups && strncmp(filter, "$share/", strlen("$share/")) == 0)
    return push_refused(L, HOLT_EINVAL, "the broker has no shared subscriptions: subscribe without 'group'");
  mosquitto_property *properties = NULL;
  if (h->limits.has_identifiers)
    rc = mosquitto_property_add_varint(&properties, MQTT_PROP_SUBSCRIPTION_IDENTIFIER, identifier);
  if (rc == 0) rc = mosquitto_subscribe_v5(h->mosq, &mid, filter, qos, options, properties);
  mosquitto_property_free_all(&properties);
  return push_queued(L, rc, mid);
}

/* handle:unsubscribe(filter) */
static int l_unsubscribe(lua_State *L) {
  const struct handle *h = check_handle(L);
  int mid = 0, rc = mosquitto_unsubscribe(h->mosq, &mid, luaL_checkstring(L, 2));
  return push_queued(L, rc, mid);
}

/* handle:reason(code) -> text */
static int l_reason(lua_State *L) {
  (void)check_handle(L);
  lua_pushstring(L, mosquitto_reason_string((int)luaL_checkinteger(L, 2)));
  return 1;
}

/* --- Opening and closing --- */

static void cut(struct handle *h) {
  int socket = h->mosq != NULL ? mosquitto_socket(h->mosq) : -1;
  if (socket >= 0) (void)epoll_ctl(h->epoll, EPOLL_CTL_DEL, socket, NULL);
  mosquitto_destroy(h->mosq);
  ERR_clear_error();
  holt_writer_free(&h->news);
  *h = (struct handle){.epoll = h->epoll};
}

/* handle:close(is_orderly): an orderly end sends what is queued and a DISCONNECT, which revokes the will */
static int l_close(lua_State *L) {
  struct handle *h = check_handle(L);
  if (lua_toboolean(L, 2) && h->is_accepted && is_open(h) && mosquitto_disconnect(h->mosq) == 0)
    (void)mosquitto_loop_write(h->mosq, 1);
  cut(h);
  return 0;
}

enum {
  HOST = 3,
  PORT,
  ID,
  VERSION,
  KEEPALIVE,
  EXPIRY,
  USER,
  PASSWORD,
  WILL_TOPIC,
  WILL_PAYLOAD,
  WILL_QOS,
  WILL_RETAIN,
  TLS_NAME,
  AUTHORITY,
  BUNDLE,
  KEYS,
  VERIFY
};

/* The settings lie on the stack, in the order of that enum. */
static int configure(lua_State *L, struct handle *h) {
  size_t len = 0;
  const char *will = lua_tolstring(L, WILL_PAYLOAD, &len);
  int rc = mosquitto_threaded_set(h->mosq, true); /* it only queues */
  if (rc == 0)
    rc = mosquitto_int_option(h->mosq, MOSQ_OPT_PROTOCOL_VERSION,
                              h->is_v5 ? MQTT_PROTOCOL_V5 : MQTT_PROTOCOL_V311);
  if (rc == 0) rc = mosquitto_int_option(h->mosq, MOSQ_OPT_TCP_NODELAY, 1);
  if (rc == 0) rc = mosquitto_int_option(h->mosq, MOSQ_OPT_RECEIVE_MAXIMUM, WINDOW);
  if (rc == 0) rc = mosquitto_int_option(h->mosq, MOSQ_OPT_SEND_MAXIMUM, WINDOW);
  if (rc == 0) rc = mosquitto_username_pw_set(h->mosq, lua_tostring(L, USER), lua_tostring(L, PASSWORD));
  if (rc == 0 && will != NULL)
    rc = mosquitto_will_set(h->mosq, lua_tostring(L, WILL_TOPIC), (int)len, will,
                            (int)lua_tointeger(L, WILL_QOS), lua_toboolean(L, WILL_RETAIN));
  if (rc == 0 && h->is_v5 && lua_tointeger(L, EXPIRY) > 0) {
    /* Only the blocking connect takes properties. It keeps them for the next one, and then refuses the host.
     */
    mosquitto_property *properties = NULL;
    rc = mosquitto_property_add_int32(&properties, MQTT_PROP_SESSION_EXPIRY_INTERVAL,
                                      (uint32_t)lua_tointeger(L, EXPIRY));
    if (rc == 0) (void)mosquitto_connect_bind_v5(h->mosq, NULL, 0, 0, NULL, properties);
    mosquitto_property_free_all(&properties);
  }
  if (rc != 0 || !lua_isstring(L, TLS_NAME)) return rc;
  SSL_CTX *context =
      holt__mqtt_tls_new(&h->tls, lua_tostring(L, TLS_NAME), lua_tostring(L, AUTHORITY),
                         lua_tostring(L, BUNDLE), lua_tostring(L, KEYS), lua_toboolean(L, VERIFY));
  if (context == NULL) {
    fail_tls(h, HOLT_EINVAL);
    return MOSQ_ERR_TLS;
  }
  rc = mosquitto_int_option(h->mosq, MOSQ_OPT_SSL_CTX_WITH_DEFAULTS, 0);
  if (rc == 0) rc = mosquitto_void_option(h->mosq, MOSQ_OPT_SSL_CTX, context); /* it takes a reference */
  SSL_CTX_free(context);
  return rc;
}

/* handle:open(settings): begin to connect. The host is an IP address, because a look-up would block. */
static int l_open(lua_State *L) {
  static const char *const names[] = {"host",     "port",        "id",       "version",    "keepalive",
                                      "expiry",   "user",        "password", "will_topic", "will_payload",
                                      "will_qos", "will_retain", "tls_name", "authority",  "bundle",
                                      "keys",     "verify",      NULL};
  struct handle *h = check_handle(L);
  luaL_checktype(L, 2, LUA_TTABLE);
  lua_settop(L, 2);
  luaL_checkstack(L, VERIFY, NULL);
  for (int i = 0; names[i] != NULL; i++) lua_getfield(L, 2, names[i]);
  luaL_argcheck(L, lua_isstring(L, HOST) && lua_tointeger(L, PORT) > 0, 2, "host and port are required");
  cut(h);
  h->is_v5 = lua_tointeger(L, VERSION) == 5;
  h->limits = (struct limits){.packet_bytes = MQTT_MAX_PAYLOAD,
                              .window = h->is_v5 ? WINDOW : WINDOW_V3,
                              .keepalive_s = (uint16_t)lua_tointeger(L, KEEPALIVE),
                              .qos = 2,
                              .has_retain = 1,
                              .has_wildcards = 1,
                              .has_groups = 1,
                              .has_identifiers = h->is_v5};
  h->mosq = mosquitto_new(lua_tostring(L, ID), lua_tointeger(L, EXPIRY) == 0, h);
  if (h->mosq == NULL) {
    fail_system(h, errno);
    return 0;
  }
  mosquitto_connect_v5_callback_set(h->mosq, on_connect);
  mosquitto_disconnect_callback_set(h->mosq, on_disconnect);
  mosquitto_publish_v5_callback_set(h->mosq, on_publish);
  mosquitto_subscribe_callback_set(h->mosq, on_subscribe);
  mosquitto_message_v5_callback_set(h->mosq, on_message);
  check(h, configure(L, h));
  if (h->failure.code == 0)
    check(h, mosquitto_connect_async(h->mosq, lua_tostring(L, HOST), (int)lua_tointeger(L, PORT),
                                     (int)lua_tointeger(L, KEEPALIVE)));
  return 0;
}

static int l_gc(lua_State *L) {
  struct handle *h = luaL_checkudata(L, 1, HANDLE);
  if (h->epoll < 0) return 0;
  cut(h);
  close(h->epoll);
  h->epoll = -1;
  return 0;
}

/* () -> handle, the descriptor to watch | nil, text */
static int l_new(lua_State *L) {
  struct handle *h = lua_newuserdatauv(L, sizeof *h, 0);
  *h = (struct handle){.epoll = epoll_create1(EPOLL_CLOEXEC)};
  if (h->epoll < 0) return luaL_fileresult(L, 0, NULL);
  luaL_setmetatable(L, HANDLE);
  lua_pushinteger(L, h->epoll);
  return 2;
}

__attribute__((visibility("default"))) int luaopen_holt_mqtt_handle(lua_State *L);
int luaopen_holt_mqtt_handle(lua_State *L) {
  static const luaL_Reg methods[] = {{"open", l_open},
                                     {"login", l_login},
                                     {"read", l_read},
                                     {"write", l_write},
                                     {"ping", l_ping},
                                     {"take", l_take},
                                     {"failure", l_failure},
                                     {"publish", l_publish},
                                     {"subscribe", l_subscribe},
                                     {"unsubscribe", l_unsubscribe},
                                     {"reason", l_reason},
                                     {"close", l_close},
                                     {"__gc", l_gc},
                                     {NULL, NULL}};
  if (mosquitto_lib_init() != MOSQ_ERR_SUCCESS) return luaL_error(L, "libmosquitto cannot start");
  luaL_newmetatable(L, HANDLE);
  luaL_setfuncs(L, methods, 0);
  lua_setfield(L, -1, "__index");
  lua_pushcfunction(L, l_new);
  return 1;
}
