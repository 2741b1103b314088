/* Host names: how long a dial waits for them, which of their addresses it takes, and what hangs meanwhile.
 *
 * The resolver of this program is its own: *.hang is answered when the test lets it. */
#include <arpa/inet.h>
#include <netdb.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include "env/env.h"
#include "env/uv.h"
#include "unit.h"

/* The two addresses of a name. Neither is 127.0.0.1: the port that a test gets at one address must be free at
 * the other, and at 127.0.0.1 any connection of another process may have it. */
#define FIRST  "127.53.0.1"
#define SECOND "127.53.0.2"

static struct holt_env *env;

/* --- The resolver --------------------------------------------------------------------------------- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t change = PTHREAD_COND_INITIALIZER;
static bool is_hanging;
static unsigned asked, answered;

static void hang(bool is_on) {
  pthread_mutex_lock(&lock);
  is_hanging = is_on;
  pthread_cond_broadcast(&change);
  pthread_mutex_unlock(&lock);
}

static unsigned count_of(const unsigned *counter) {
  pthread_mutex_lock(&lock);
  unsigned count = *counter;
  pthread_mutex_unlock(&lock);
  return count;
}

static struct addrinfo *entry(const char *ip) {
  struct addrinfo *one = calloc(1, sizeof *one + sizeof(struct sockaddr_in6));
  one->ai_addr = (struct sockaddr *)(one + 1);
  one->ai_socktype = SOCK_STREAM;
  struct sockaddr_in *in4 = (struct sockaddr_in *)one->ai_addr;
  struct sockaddr_in6 *in6 = (struct sockaddr_in6 *)one->ai_addr;
  if (inet_pton(AF_INET, ip, &in4->sin_addr) == 1) {
    one->ai_addrlen = sizeof *in4;
    one->ai_family = in4->sin_family = AF_INET;
    return one;
  }
  if (inet_pton(AF_INET6, ip, &in6->sin6_addr) == 1) {
    one->ai_addrlen = sizeof *in6;
    one->ai_family = in6->sin6_family = AF_INET6;
    return one;
  }
  free(one);
  return NULL;
}

static void wait_while_hanging(void) {
  pthread_mutex_lock(&lock);
  asked++;
  while (is_hanging) pthread_cond_wait(&change, &lock);
  answered++;
  pthread_cond_broadcast(&change);
  pthread_mutex_unlock(&lock);
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **found) {
  (void)service;
  *found = entry(name);
  if (*found != NULL) return 0;
  if (hints->ai_flags & AI_NUMERICHOST) return EAI_NONAME;
  if (strstr(name, ".hang") != NULL) wait_while_hanging();
  if (strncmp(name, "lost", 4) == 0) return EAI_AGAIN;
  if (strncmp(name, "none", 4) == 0) return EAI_NONAME;
  if (name[0] == 'b' && strcmp(name, "xn--bcher-kva.test") != 0) return EAI_NONAME;
  *found = entry(FIRST);
  (*found)->ai_next = entry(SECOND);
  return 0;
}

void freeaddrinfo(struct addrinfo *list) {
  while (list != NULL) {
    struct addrinfo *next = list->ai_next;
    free(list);
    list = next;
  }
}

/* --- Two ends ------------------------------------------------------------------------------------- */

struct outcome {
  bool is_there;
  int code;
  char peer[128], message[400];
  struct holt_stream *stream;
};

static void on_accept(void *arg, struct holt_stream *stream) {
  (void)arg;
  holt_stream_close(stream, false);
}

static void on_dialled(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  struct outcome *outcome = arg;
  outcome->is_there = true;
  outcome->stream = stream;
  outcome->code = err == NULL ? 0 : err->code;
  snprintf(outcome->peer, sizeof outcome->peer, "%s", stream == NULL ? "" : stream->peer);
  snprintf(outcome->message, sizeof outcome->message, "%s", err == NULL ? "" : err->message);
}

static void turn_until(const bool *flag) {
  for (int i = 0; i < 100000 && !*flag; i++) holt_env_turn(env, true);
  assert_true(*flag);
}

static struct outcome dial(const char *address) {
  struct outcome outcome = {0};
  holt_env_dial(env, address, on_dialled, &outcome);
  turn_until(&outcome.is_there);
  if (outcome.stream != NULL) holt_stream_close(outcome.stream, true);
  return outcome;
}

/* Listens at the second address only; `named` is the same port at `host`. */
static struct holt_listener *listen_at_second(const char *host, char named[128], char actual[128]) {
  struct holt_listener *listener;
  assert_int_equal(holt_env_listen(env, SECOND ":0", on_accept, NULL, &listener, actual, NULL), 0);
  snprintf(named, 128, "%s%s", host, strrchr(actual, ':'));
  return listener;
}

static int setup(void **state) {
  (void)state;
  env = holt_env_uv_new();
  return env == NULL;
}

static int teardown(void **state) {
  (void)state;
  holt_env_free(env);
  hang(false);
  pthread_mutex_lock(&lock); /* threads of this test count no more in the next one */
  while (answered < asked) pthread_cond_wait(&change, &lock);
  asked = answered = 0;
  pthread_mutex_unlock(&lock);
  return 0;
}

/* --- Tests ---------------------------------------------------------------------------------------- */

static void an_address_that_refuses_leads_to_the_next(void **state) {
  (void)state;
  char named[128], actual[128];
  struct holt_listener *listener = listen_at_second("two.test", named, actual);
  struct outcome outcome = dial(named);
  assert_string_equal(outcome.message, "");
  assert_string_equal(outcome.peer, actual);
  holt_listener_close(listener);
}

static void an_address_that_is_silent_is_overtaken_by_the_next(void **state) {
  (void)state;
  char named[128], actual[128];
  struct holt_listener *listener = listen_at_second("two.test", named, actual);
  struct sockaddr_in there = {.sin_family = AF_INET, .sin_addr = {inet_addr(FIRST)}};
  there.sin_port = htons((uint16_t)atoi(strrchr(actual, ':') + 1));
  int fds[4]; /* nobody accepts, and its queue is full: the system does not answer who comes now */
  for (int i = 0; i < 4; i++) fds[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  assert_int_equal(setsockopt(fds[0], SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
  assert_int_equal(bind(fds[0], (struct sockaddr *)&there, sizeof there), 0);
  assert_int_equal(listen(fds[0], 0), 0);
  for (int i = 1; i < 4; i++) (void)connect(fds[i], (struct sockaddr *)&there, sizeof there);
  assert_string_equal(dial(named).peer, actual);
  for (int i = 0; i < 4; i++) close(fds[i]);
  holt_listener_close(listener);
}

static void an_answer_of_no_use_makes_the_next_dial_begin_elsewhere(void **state) {
  (void)state;
  char named[128], second[128], first[128];
  struct holt_listener *listener = listen_at_second("two.test", named, second), *useless;
  snprintf(first, sizeof first, FIRST "%s", strrchr(second, ':'));
  assert_int_equal(holt_env_listen(env, first, on_accept, NULL, &useless, NULL, NULL), 0);
  struct outcome outcome = {0};
  holt_env_dial(env, named, on_dialled, &outcome);
  turn_until(&outcome.is_there);
  assert_string_equal(outcome.peer, first);
  assert_true(holt_stream_shun(outcome.stream)); /* there is another one */
  holt_stream_close(outcome.stream, true);
  outcome = (struct outcome){0};
  holt_env_dial(env, named, on_dialled, &outcome);
  turn_until(&outcome.is_there);
  assert_string_equal(outcome.peer, second);
  assert_false(holt_stream_shun(outcome.stream)); /* that was the last */
  holt_stream_close(outcome.stream, true);
  assert_string_equal(dial(named).peer, first); /* which failed longer ago */
  holt_listener_close(listener);
  holt_listener_close(useless);
}

static void note_done(void *arg) {
  *(bool *)arg = true;
}
static void do_nothing(void *arg) {
  (void)arg;
}

static void names_that_hang_hold_up_neither_numbers_nor_files(void **state) {
  (void)state;
  struct outcome never = {0};
  char named[128], actual[128], host[32];
  struct holt_listener *listener = listen_at_second("two.test", named, actual);
  hang(true);
  for (int i = 0; i < 20; i++) {
    snprintf(host, sizeof host, "lost%d.hang:1", i);
    holt_env_dial(env, host, on_dialled, &never);
  }
  while (count_of(&asked) < 20) holt_env_turn(env, false);
  assert_string_equal(dial(actual).peer, actual);
  assert_string_equal(dial(named).peer, actual); /* nor other names */
  bool is_done = false;
  struct holt_work work = {.run = do_nothing, .done = note_done, .arg = &is_done};
  holt_env_work(env, &work);
  turn_until(&is_done);
  assert_false(never.is_there);
  holt_listener_close(listener);
} /* and freeing the env does not wait for them */

static void more_names_than_may_hang_wait_for_their_turn(void **state) {
  (void)state;
  static struct outcome outcomes[40];
  char host[32];
  hang(true);
  for (int i = 0; i < 40; i++) {
    outcomes[i].is_there = false;
    snprintf(host, sizeof host, "none%d.hang:1", i);
    holt_env_dial(env, host, on_dialled, &outcomes[i]);
  }
  while (count_of(&asked) < 32) holt_env_turn(env, false);
  for (int i = 0; i < 10; i++) holt_env_turn(env, false);
  assert_int_equal(count_of(&asked), 32);
  hang(false);
  for (int i = 0; i < 40; i++) {
    turn_until(&outcomes[i].is_there);
    assert_int_equal(outcomes[i].code, HOLT_EHOST);
  }
}

static void an_answer_that_comes_too_late_serves_the_next_attempt(void **state) {
  (void)state;
  struct outcome given_up = {0};
  char named[128], actual[128];
  struct holt_listener *listener = listen_at_second("slow.hang", named, actual);
  hang(true);
  struct holt_dial *first = holt_env_dial(env, named, on_dialled, &given_up);
  while (count_of(&asked) < 1) holt_env_turn(env, false);
  assert_int_equal(holt_dial_tried_ms(first), 0); /* looking up is no trying */
  holt_dial_cancel(first);
  hang(false);
  while (count_of(&answered) < 1) holt_env_turn(env, false);
  assert_string_equal(dial(named).peer, actual); /* the loop has heard of the answer by now */
  hang(true);
  assert_string_equal(dial(named).peer, actual); /* though this question hangs */
  assert_false(given_up.is_there);
  holt_listener_close(listener);
}

static void a_name_that_is_unknown_is_told_in_words(void **state) {
  (void)state;
  struct holt_listener *listener;
  struct holt_err err;
  struct outcome outcome = dial("none.test:1");
  assert_int_equal(outcome.code, HOLT_EHOST);
  assert_non_null(strstr(outcome.message, "none.test:1: no host of this name is known"));
  assert_int_equal(holt_env_listen(env, "none.test:1", on_accept, NULL, &listener, NULL, &err), HOLT_EHOST);
  assert_non_null(strstr(err.message, "'none.test' is unknown"));
}

static void a_name_in_another_script_is_translated(void **state) {
  (void)state;
  char named[128], actual[128];
  struct holt_listener *listener = listen_at_second("bücher.test", named, actual);
  assert_string_equal(dial(named).peer, actual);
  holt_listener_close(listener);
}

static void a_name_listens_on_all_its_addresses_with_one_port(void **state) {
  (void)state;
  struct holt_listener *listener;
  char actual[128], second[128];
  assert_int_equal(holt_env_listen(env, "two.test:0", on_accept, NULL, &listener, actual, NULL), 0);
  snprintf(second, sizeof second, SECOND "%s", strrchr(actual, ':'));
  assert_string_equal(dial(actual).peer, actual);
  assert_string_equal(dial(second).peer, second);
  holt_listener_close(listener);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
  const struct CMUnitTest tests[] = {
      T(an_address_that_refuses_leads_to_the_next),
      T(an_address_that_is_silent_is_overtaken_by_the_next),
      T(an_answer_of_no_use_makes_the_next_dial_begin_elsewhere),
      T(names_that_hang_hold_up_neither_numbers_nor_files),
      T(more_names_than_may_hang_wait_for_their_turn),
      T(an_answer_that_comes_too_late_serves_the_next_attempt),
      T(a_name_that_is_unknown_is_told_in_words),
      T(a_name_in_another_script_is_translated),
      T(a_name_listens_on_all_its_addresses_with_one_port),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
