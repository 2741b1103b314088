/* tls.c - see tls.h.
 *
 * libnats 3.4 speaks TLS only if the server's INFO has "tls_required". For a server with "tls_available":
 * - We connect to the server, and read its INFO.
 * - libnats connects to a listener on loopback, and gets that INFO with "tls_required".
 * - When libnats begins the handshake, the server's socket takes the place of its own. So libnats checks the
 *   certificate as ever, and the listener gets no byte.
 * - A step fails: the result is that of the first attempt, "the server does not speak TLS". */
#include "nats/tls.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define LACKS_OPTIONAL_TLS (NATS_VERSION_NUMBER < 0x030a00)

struct login {
  const struct holt_nats_settings *settings; /* NULL outside holt__nats_connect() */
  holt__nats_socket_cb socket_cb;
  void *arg;
  int replacement; /* the socket that takes the place of that of libnats, or -1 */
  bool is_stalled;
};

static pthread_once_t once = PTHREAD_ONCE_INIT;
static _Thread_local struct login login;
static _Thread_local SSL_CTX *context; /* the last one that this thread has made */

static void set_timeout(int fd, int64_t timeout_ms) {
  struct timeval limit = {.tv_sec = timeout_ms / 1000, .tv_usec = timeout_ms % 1000 * 1000};
  (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
}

/* RFC 6066 allows no address as the server's name. */
static const char *name_to_send(void) {
  const char *name = login.settings->texts[HOLT_NATS_SERVER_NAME];
  struct in_addr address;
  if (name == NULL || strchr(name, ':') != NULL) return NULL;
  return inet_pton(AF_INET, name, &address) == 1 ? NULL : name;
}

/* libnats shakes hands on a blocking socket without a time-out. It sends no name, or the URL's address. */
static void on_handshake(const SSL *ssl, int where, int result) {
  if (login.settings == NULL) return;
  int fd = SSL_get_fd(ssl);
  if (where == SSL_CB_HANDSHAKE_START) {
    if (login.replacement >= 0) (void)dup2(login.replacement, fd);
    (void)SSL_set_tlsext_host_name((SSL *)ssl, name_to_send());
    set_timeout(fd, login.settings->timeout_ms);
    login.socket_cb(login.arg, fd);
  } else if (where == SSL_CB_CONNECT_EXIT) {
    login.is_stalled = result <= 0 && BIO_should_retry(SSL_get_rbio(ssl));
    set_timeout(fd, 0);
  }
}

/* If the server demands TLS unasked, libnats makes its context during the login. */
static void on_new_context(void *made, void *data, CRYPTO_EX_DATA *all, int index, long number, void *arg) {
  (void)data, (void)all, (void)index, (void)number, (void)arg;
  context = made;
  if (login.settings != NULL) SSL_CTX_set_info_callback(context, on_handshake);
}

static void watch_contexts(void) {
  (void)SSL_CTX_get_ex_new_index(0, NULL, on_new_context, NULL, NULL);
}

/* libnats has put the system's authorities into the context. */
static natsStatus trust_only(natsOptions *options, const char *authority) {
  X509_STORE *store = context != NULL ? X509_STORE_new() : NULL;
  if (store == NULL) return NATS_SSL_ERROR;
  SSL_CTX_set_cert_store(context, store);
  return natsOptions_LoadCATrustedCertificates(options, authority);
}

natsStatus holt__nats_configure_tls(natsOptions *options, const struct holt_nats_settings *settings) {
  const char *authority = settings->texts[HOLT_NATS_AUTHORITY], *keys = settings->texts[HOLT_NATS_KEYS];
  pthread_once(&once, watch_contexts);
  natsStatus status = natsOptions_SetSecure(options, settings->is_tls);
  if (status == NATS_OK)
    status = natsOptions_SetExpectedHostname(options, settings->texts[HOLT_NATS_SERVER_NAME]);
  if (status == NATS_OK) status = natsOptions_SkipServerVerification(options, settings->is_unverified);
  if (status == NATS_OK && authority != NULL) status = trust_only(options, authority);
  if (status == NATS_OK && keys != NULL) status = natsOptions_LoadCertificatesChain(options, keys, keys);
  return status;
}

#if LACKS_OPTIONAL_TLS

enum { INFO_BYTES = 32 * 1024 };

struct offer {
  int server, listener;
  char info[INFO_BYTES];
};

static bool dial(struct offer *offer, const struct holt_nats_settings *settings) {
  struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_STREAM}, *found;
  if (getaddrinfo(settings->texts[HOLT_NATS_ADDRESS], settings->texts[HOLT_NATS_PORT], &hints, &found) != 0)
    return false;
  offer->server = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (offer->server >= 0) {
    set_timeout(offer->server, settings->timeout_ms);
    (void)setsockopt(offer->server, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  }
  bool is_open = offer->server >= 0 && connect(offer->server, found->ai_addr, found->ai_addrlen) == 0;
  freeaddrinfo(found);
  return is_open;
}

/* Returns whether the server offers TLS. */
static bool read_info(struct offer *offer) {
  static const char available[] = "\"tls_available\":true", required[] = "\"tls_required\": true";
  for (size_t len = 0; len == 0 || offer->info[len - 1] != '\n';) {
    ssize_t count = recv(offer->server, offer->info + len, INFO_BYTES - 1 - len, 0);
    if (count <= 0) return false;
    len += (size_t)count;
  }
  char *at = strstr(offer->info, available);
  if (at != NULL) memcpy(at, required, sizeof required - 1);
  return at != NULL;
}

static bool listen_for(struct offer *offer, natsOptions *options) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
  socklen_t len = sizeof address;
  char url[32];
  offer->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (offer->listener < 0 || bind(offer->listener, (struct sockaddr *)&address, len) != 0 ||
      listen(offer->listener, 1) != 0 || getsockname(offer->listener, (struct sockaddr *)&address, &len) != 0)
    return false;
  (void)snprintf(url, sizeof url, "nats://127.0.0.1:%d", ntohs(address.sin_port));
  return natsOptions_SetURL(options, url) == NATS_OK;
}

static void *pass_info(void *arg) {
  const struct offer *offer = arg;
  int library = accept(offer->listener, NULL, NULL);
  if (library < 0) return NULL;
  (void)send(library, offer->info, strlen(offer->info), MSG_NOSIGNAL);
  close(library);
  return NULL;
}

static natsStatus accept_offer(natsConnection **out, natsOptions *options) {
  natsStatus status = NATS_SECURE_CONNECTION_WANTED;
  struct offer offer = {.server = -1, .listener = -1};
  pthread_t thread;
  if (dial(&offer, login.settings) && read_info(&offer) && listen_for(&offer, options) &&
      pthread_create(&thread, NULL, pass_info, &offer) == 0) {
    login.replacement = offer.server;
    status = natsConnection_Connect(out, options);
    (void)shutdown(offer.listener, SHUT_RDWR);
    pthread_join(thread, NULL);
  }
  if (offer.server >= 0) close(offer.server);
  if (offer.listener >= 0) close(offer.listener);
  return status;
}

#endif /* LACKS_OPTIONAL_TLS */

natsStatus holt__nats_connect(natsConnection **out, natsOptions *options,
                              const struct holt_nats_settings *settings, holt__nats_socket_cb cb, void *arg) {
  pthread_once(&once, watch_contexts);
  login = (struct login){.settings = settings, .socket_cb = cb, .arg = arg, .replacement = -1};
  if (context != NULL) SSL_CTX_set_info_callback(context, on_handshake);
  natsStatus status = natsConnection_Connect(out, options);
#if LACKS_OPTIONAL_TLS
  if (status == NATS_SECURE_CONNECTION_WANTED && context != NULL) status = accept_offer(out, options);
#endif
  login.settings = NULL;
  return status == NATS_SSL_ERROR && login.is_stalled ? NATS_TIMEOUT : status;
}
