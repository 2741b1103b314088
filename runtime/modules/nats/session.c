/* session.c - the threads of one connection.
 *
 * libnats blocks in a login and a flush, and with TLS in each read and write, even under its
 * adapter for event loops. So that adapter runs on a thread of the session, and the loop only exchanges
 * records with it.
 *
 * - The thread connects, tells UP, and then polls the socket. It takes records when libnats has written the
 *   last ones, and reads while the loop keeps up.
 * - A second thread waits in the flush that a PING asks for. PONG follows the messages that came before it.
 * - libnats reports the server's refusals on a thread of its own. After a refusal, PONG takes that way, too.
 * - Replies come through a thread of libnats, because a synchronous subscription hides whose request had no
 *   responder.
 * - The connection breaks: libnats closes it, the thread tells DOWN and ends.
 * - The loop closes the session: it shuts the socket down, which breaks the connection wherever a thread
 *   waits. It has the socket from the TLS handshake or the login on. Before that, the time-out ends the
 * thread.
 * - The process exits: all sessions are cut, and have a moment to end before OpenSSL frees its state.
 *
 * All these threads, and those that libnats starts from them, have every signal blocked. */
#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/err.h"
#include "nats/compat.h"
#include "nats/library.h"
#include "nats/tls.h"

enum { IN_BYTES = 256 * 1024, STUCK_MAX = 8, EXIT_WAIT_MS = 200 };
#define FLUSH_TIMEOUT_MS INT32_MAX /* the loop decides when a server is silent */

struct holt_nats_session {
  struct holt_list node; /* in `running`, until its thread ends */
  struct holt_nats_settings settings;
  int news, wake;         /* eventfds: to the loop, to the thread */
  atomic_int references;  /* the loop, the thread, and callbacks that libnats owes */
  atomic_bool is_writing; /* libnats has bytes for the socket */

  pthread_mutex_t lock; /* of the next group; never held across a call of libnats */
  pthread_cond_t flush_changed;
  int socket; /* a duplicate, so libnats may close its own at any time; -1 until on_socket() */
  struct holt_writer in, out;
  bool is_up, is_cut, is_room_wanted;
  enum { FLUSH_NONE, FLUSH_WANTED, FLUSH_BUSY, FLUSH_DONE, FLUSH_NEVER } flush;

  /* the thread's own */
  natsConnection *connection;
  natsSubscription *inbox;
  natsSock library_socket;
  bool is_released; /* libnats has stopped polling library_socket */
  bool is_detached;
  struct holt__nats_subscriptions subscriptions;
  struct holt_writer commands, arrived;
  uint32_t published; /* wraps around */
};

static pthread_mutex_t running_lock = PTHREAD_MUTEX_INITIALIZER; /* before the lock of a session */
static struct holt_list running = {&running, &running};
static _Thread_local const struct holt_nats_session *own_session; /* of the thread that polls */

static void release(struct holt_nats_session *s) {
  if (atomic_fetch_sub(&s->references, 1) > 1) return;
  for (int i = 0; i < HOLT_NATS_TEXTS; i++) free((void *)s->settings.texts[i]);
  if (s->news >= 0) close(s->news);
  if (s->wake >= 0) close(s->wake);
  if (s->socket >= 0) close(s->socket);
  holt_writer_free(&s->in);
  holt_writer_free(&s->out);
  holt_writer_free(&s->commands);
  holt_writer_free(&s->arrived);
  pthread_cond_destroy(&s->flush_changed);
  pthread_mutex_destroy(&s->lock);
  free(s);
}

static void swap(struct holt_writer *a, struct holt_writer *b) {
  struct holt_writer kept = *a;
  *a = *b;
  *b = kept;
}

/* Pass records to the loop, and leave `records` empty. */
static void tell(struct holt_nats_session *s, struct holt_writer *records) {
  if (records->len == 0) return;
  pthread_mutex_lock(&s->lock);
  bool is_first = s->in.len == 0;
  if (is_first)
    swap(&s->in, records);
  else
    holt_write_bytes(&s->in, records->data, records->len);
  pthread_mutex_unlock(&s->lock);
  records->len = 0;
  if (is_first) (void)eventfd_write(s->news, 1);
}

static void cut(struct holt_nats_session *s) {
  pthread_mutex_lock(&s->lock);
  s->is_cut = true;
  if (s->socket >= 0) (void)shutdown(s->socket, SHUT_RDWR);
  pthread_mutex_unlock(&s->lock);
}

static void end_flush(struct holt_nats_session *s) {
  pthread_mutex_lock(&s->lock);
  if (s->flush == FLUSH_BUSY) s->flush = FLUSH_DONE;
  pthread_mutex_unlock(&s->lock);
  (void)eventfd_write(s->wake, 1);
}

/* --- What libnats calls ----------------------------------------------------------------------------------
 */

/* From here on, cut() interrupts whatever waits for this socket. */
static void on_socket(void *arg, int socket) {
  struct holt_nats_session *s = arg;
  (void)fcntl(socket, F_SETFD, FD_CLOEXEC);
  pthread_mutex_lock(&s->lock);
  if (s->socket >= 0) close(s->socket);
  s->socket = fcntl(socket, F_DUPFD_CLOEXEC, 3);
  if (s->is_cut) (void)shutdown(socket, SHUT_RDWR);
  pthread_mutex_unlock(&s->lock);
}

static natsStatus on_attach(void **data, void *loop, natsConnection *connection, natsSock socket) {
  struct holt_nats_session *s = loop;
  (void)connection;
  *data = s;
  s->library_socket = socket;
  on_socket(s, socket);
  return s->socket >= 0 ? NATS_OK : NATS_SYS_ERROR;
}

static natsStatus on_read_wish(void *data, bool is_wanted) {
  ((struct holt_nats_session *)data)->is_released = !is_wanted;
  return NATS_OK;
}

static natsStatus on_write_wish(void *data, bool is_wanted) {
  struct holt_nats_session *s = data;
  s->is_writing = is_wanted;
  if (is_wanted && own_session != s) (void)eventfd_write(s->wake, 1);
  return NATS_OK;
}

static natsStatus on_detach(void *data) {
  ((struct holt_nats_session *)data)->is_detached = true;
  return NATS_OK;
}

static void on_reply(natsConnection *connection, natsSubscription *inbox, natsMsg *message, void *arg) {
  struct holt_writer record = {0};
  (void)connection, (void)inbox;
  holt__nats_write_message(&record, 0, message);
  tell(arg, &record);
  holt_writer_free(&record);
}

static void on_last_reply(void *arg) {
  release(arg);
}

static void on_error(natsConnection *connection, natsSubscription *subscription, natsStatus status,
                     void *arg) {
  struct holt_writer record = {0};
  (void)connection, (void)subscription;
  if (status == NATS_OK) { /* from flush() */
    end_flush(arg);
    release(arg);
    return;
  }
  holt__nats_write_error(&record, HOLT__NATS_REFUSED, status,
                         status == NATS_SLOW_CONSUMER ? NULL : nats_GetLastError(NULL), 0);
  tell(arg, &record);
  holt_writer_free(&record);
}

static void on_closed(natsConnection *connection, void *arg) {
  (void)connection;
  release(arg);
}

/* --- The thread that flushes -----------------------------------------------------------------------------
 */

static void flush(struct holt_nats_session *s) {
  const char *text = NULL;
  if (natsConnection_FlushTimeout(s->connection, FLUSH_TIMEOUT_MS) != NATS_OK) return;
  if (natsConnection_GetLastError(s->connection, &text) == NATS_OK) {
    end_flush(s);
  } else {
    s->references++;
    holt__nats_post_barrier(s->connection);
  }
}

static void *run_flushes(void *arg) {
  struct holt_nats_session *s = arg;
  pthread_mutex_lock(&s->lock);
  while (s->flush != FLUSH_NEVER) {
    if (s->flush != FLUSH_WANTED) {
      pthread_cond_wait(&s->flush_changed, &s->lock);
      continue;
    }
    s->flush = FLUSH_BUSY;
    pthread_mutex_unlock(&s->lock);
    flush(s);
    pthread_mutex_lock(&s->lock);
  }
  pthread_mutex_unlock(&s->lock);
  nats_ReleaseThreadMemory();
  return NULL;
}

static void signal_flush(struct holt_nats_session *s, bool is_wanted) {
  pthread_mutex_lock(&s->lock);
  s->flush = is_wanted ? FLUSH_WANTED : FLUSH_NEVER;
  pthread_cond_signal(&s->flush_changed);
  pthread_mutex_unlock(&s->lock);
}

/* --- The thread that polls -------------------------------------------------------------------------------
 */

static natsStatus log_in(struct holt_nats_session *s) {
  natsOptions *options = NULL;
  natsStatus status = natsOptions_Create(&options);
  if (status == NATS_OK) status = holt__nats_configure(options, &s->settings);
  if (status == NATS_OK)
    status = natsOptions_SetEventLoop(options, s, on_attach, on_read_wish, on_write_wish, on_detach);
  if (status == NATS_OK) status = natsOptions_SetErrorHandler(options, on_error, s);
  if (status == NATS_OK) status = natsOptions_SetClosedCB(options, on_closed, s);
  if (status == NATS_OK) status = natsStatistics_Create(&s->subscriptions.statistics);
  if (status == NATS_OK) status = holt__nats_connect(&s->connection, options, &s->settings, on_socket, s);
  natsOptions_Destroy(options);
  if (status != NATS_OK) return status;
  s->references++; /* on_closed */
  status =
      natsConnection_Subscribe(&s->inbox, s->connection, s->settings.texts[HOLT_NATS_INBOX], on_reply, s);
  if (status == NATS_OK) status = natsSubscription_SetOnCompleteCB(s->inbox, on_last_reply, s);
  if (status == NATS_OK) s->references++;
  return status;
}

static void perform_all(struct holt_nats_session *s) {
  for (size_t done = 0; done < s->commands.len;) {
    const uint8_t *at = s->commands.data + done;
    size_t len = holt__nats_read_number(&at);
    natsStatus status = NATS_OK;
    uint32_t ordinal = *at == HOLT__NATS_PUBLISH ? ++s->published : 0;
    if (*at == HOLT__NATS_PING)
      signal_flush(s, true);
    else
      status = holt__nats_perform(s->connection, &s->subscriptions, at, at + len);
    if (status != NATS_OK && status != NATS_CONNECTION_CLOSED)
      holt__nats_write_error(&s->arrived, HOLT__NATS_REFUSED, status, NULL, ordinal);
    done += 4 + len;
  }
  s->commands.len = 0;
}

/* Exchange records with the loop. Returns whether there is room for more messages. */
static bool exchange(struct holt_nats_session *s) {
  pthread_mutex_lock(&s->lock);
  bool has_pong = s->flush == FLUSH_DONE;
  if (has_pong) s->flush = FLUSH_NONE;
  if (!s->is_writing && s->out.len > 0) {
    swap(&s->out, &s->commands);
    if (s->is_room_wanted) (void)eventfd_write(s->news, 1);
    s->is_room_wanted = false;
  }
  pthread_mutex_unlock(&s->lock);
  if (has_pong) holt__nats_end(&s->arrived, holt__nats_begin(&s->arrived, HOLT__NATS_PONG));
  perform_all(s);
  tell(s, &s->arrived);
  pthread_mutex_lock(&s->lock);
  bool has_room = s->in.len < IN_BYTES;
  pthread_mutex_unlock(&s->lock);
  return has_room;
}

static void turn(struct holt_nats_session *s) {
  eventfd_t count;
  short events = exchange(s) ? POLLIN : 0;
  struct pollfd fds[] = {{.fd = s->socket, .events = (short)(events | (s->is_writing ? POLLOUT : 0))},
                         {.fd = s->wake, .events = POLLIN}};
  if (poll(fds, 2, -1) <= 0) return;
  if (fds[1].revents != 0) (void)eventfd_read(s->wake, &count);
  errno = 0; /* libnats reads it after an error of TLS, which does not set it */
  if (fds[0].revents & ~POLLOUT) {
    natsConnection_ProcessReadEvent(s->connection);
    holt__nats_collect(s->connection, &s->subscriptions, &s->arrived);
  }
  if (fds[0].revents & POLLOUT) natsConnection_ProcessWriteEvent(s->connection);
}

static void serve(struct holt_nats_session *s) {
  pthread_t flusher;
  const char *why = NULL;
  if (pthread_create(&flusher, NULL, run_flushes, s) != 0) {
    holt__nats_write_error(&s->arrived, HOLT__NATS_DOWN, NATS_NO_MEMORY, "no thread can be started", 0);
    return;
  }
  size_t place = holt__nats_begin(&s->arrived, HOLT__NATS_UP);
  holt_write_u32(&s->arrived, (uint32_t)natsConnection_GetMaxPayload(s->connection));
  holt__nats_end(&s->arrived, place);
  pthread_mutex_lock(&s->lock);
  s->is_up = true;
  pthread_mutex_unlock(&s->lock);
  /* libnats stays connected when a login is withdrawn, and the server's close then replaces that error. */
  char refusal[256] = "";
  while (!natsConnection_IsClosed(s->connection)) {
    turn(s);
    if (natsConnection_GetLastError(s->connection, &why) == NATS_CONNECTION_AUTH_FAILED)
      (void)snprintf(refusal, sizeof refusal, "%s", why);
  }
  signal_flush(s, false);
  pthread_join(flusher, NULL);
  natsStatus status = natsConnection_GetLastError(s->connection, &why);
  if (refusal[0] != '\0') {
    status = NATS_CONNECTION_AUTH_FAILED;
    why = refusal;
  }
  bool has_words = status == NATS_ERR || status == NATS_CONNECTION_AUTH_FAILED; /* else of an earlier error */
  holt__nats_write_error(&s->arrived, HOLT__NATS_DOWN, status, has_words ? why : NULL, 0);
}

static void *run(void *arg) {
  struct holt_nats_session *s = arg;
  own_session = s;
  (void)prctl(PR_SET_NAME, "holt-nats"); /* the threads that it starts inherit this */
  natsStatus status = log_in(s);
  if (status == NATS_OK)
    serve(s);
  else if (status == NATS_TIMEOUT)
    holt__nats_write_error(&s->arrived, HOLT__NATS_DOWN, status, "no login in time", 0);
  else
    holt__nats_write_error(&s->arrived, HOLT__NATS_DOWN, status, nats_GetLastError(NULL), 0);
  pthread_mutex_lock(&s->lock);
  s->is_up = false;
  pthread_mutex_unlock(&s->lock);
  tell(s, &s->arrived);
  cut(s);
  natsConnection_Close(s->connection);
  if (s->is_released) holt__nats_finish_close(s->library_socket);
  if (s->is_detached) holt__nats_finish_detach(s->connection);
  holt__nats_subscriptions_close(&s->subscriptions);
  natsSubscription_Destroy(s->inbox);
  natsConnection_Destroy(s->connection);
  nats_ReleaseThreadMemory();
  OPENSSL_thread_stop();
  pthread_mutex_lock(&running_lock);
  holt_list_remove(&s->node);
  release(s);
  pthread_mutex_unlock(&running_lock);
  return NULL;
}

/* --- The loop's side -------------------------------------------------------------------------------------
 */

static bool cut_all(void) {
  pthread_mutex_lock(&running_lock);
  for (struct holt_list *node = running.next; node != &running; node = node->next)
    cut(HOLT_CONTAINER(node, struct holt_nats_session, node));
  bool has_any = !holt_list_is_empty(&running);
  pthread_mutex_unlock(&running_lock);
  return has_any;
}

static void at_exit(void) {
  for (int ms = 0; ms < EXIT_WAIT_MS && cut_all(); ms++)
    nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}

static void prepare_exit(void) {
  (void)OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CRYPTO_STRINGS,
                            NULL); /* its handler first, so that it runs last */
  (void)atexit(at_exit);
}

static int count_stuck(const char *url) {
  int count = 0;
  pthread_mutex_lock(&running_lock);
  for (struct holt_list *node = running.next; node != &running; node = node->next) {
    struct holt_nats_session *s = HOLT_CONTAINER(node, struct holt_nats_session, node);
    pthread_mutex_lock(&s->lock);
    count += s->is_cut && s->socket < 0 && strcmp(s->settings.texts[HOLT_NATS_URL], url) == 0;
    pthread_mutex_unlock(&s->lock);
  }
  pthread_mutex_unlock(&running_lock);
  return count;
}

static int start(struct holt_nats_session *s) {
  pthread_t thread;
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  pthread_mutex_lock(&running_lock);
  int rc = pthread_create(&thread, NULL, run, s) == 0 ? 0 : HOLT_ENOMEM;
  if (rc == 0) {
    s->references++;
    holt_list_push(&running, &s->node);
    pthread_detach(thread);
  }
  pthread_mutex_unlock(&running_lock);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  return rc;
}

int holt_nats_session_open(const struct holt_nats_settings *settings, int news,
                           struct holt_nats_session **out) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, prepare_exit);
  if (count_stuck(settings->texts[HOLT_NATS_URL]) >= STUCK_MAX) return HOLT_ELIMIT;
  struct holt_nats_session *s = calloc(1, sizeof *s);
  if (s == NULL) return HOLT_ENOMEM;
  s->settings = *settings;
  s->references = 1;
  s->socket = -1;
  s->news = fcntl(news, F_DUPFD_CLOEXEC, 3);
  s->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  pthread_mutex_init(&s->lock, NULL);
  pthread_cond_init(&s->flush_changed, NULL);
  holt_list_init(&s->subscriptions.list);
  int rc = s->news >= 0 && s->wake >= 0 ? 0 : HOLT_ENOFILES;
  for (int i = 0; i < HOLT_NATS_TEXTS; i++)
    if (settings->texts[i] != NULL && (s->settings.texts[i] = strdup(settings->texts[i])) == NULL)
      rc = HOLT_ENOMEM;
  if (rc == 0) rc = start(s);
  if (rc == 0)
    *out = s;
  else
    release(s);
  return rc;
}

bool holt_nats_session_has_room(struct holt_nats_session *session) {
  pthread_mutex_lock(&session->lock);
  bool has_room = session->is_up && session->out.len == 0;
  session->is_room_wanted = !has_room;
  pthread_mutex_unlock(&session->lock);
  return has_room;
}

void holt_nats_session_give(struct holt_nats_session *session, struct holt_writer *records) {
  pthread_mutex_lock(&session->lock);
  swap(&session->out, records);
  pthread_mutex_unlock(&session->lock);
  (void)eventfd_write(session->wake, 1);
}

void holt_nats_session_take(struct holt_nats_session *session, struct holt_writer *records) {
  records->len = 0;
  pthread_mutex_lock(&session->lock);
  swap(&session->in, records);
  pthread_mutex_unlock(&session->lock);
  if (records->len >= IN_BYTES) (void)eventfd_write(session->wake, 1);
}

void holt_nats_session_close(struct holt_nats_session *session) {
  cut(session);
  release(session);
}
