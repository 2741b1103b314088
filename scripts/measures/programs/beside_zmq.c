/* What ZeroMQ gives on this machine, for scripts/bench: messages of 64 bytes from PUSH to PULL over TCP,
 * between two processes, with its default settings.
 *
 *   beside_zmq SECONDS      about so long: the number of messages is in proportion */
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zmq.h>

enum { SIZE = 64, WARM_UP = 500000, EVENTS_A_SECOND = 2000000 };
static const char address[] = "tcp://127.0.0.1:15555";

static void must(int result) {
  if (result >= 0) return;
  fprintf(stderr, "%s: %s\n", address, zmq_strerror(zmq_errno()));
  exit(1);
}

int main(int argc, char **argv) {
  if (argc != 2) return 2;
  const long events = (long)(atof(argv[1]) * EVENTS_A_SECOND);
  char value[SIZE] = {0};
  pid_t source = fork();
  must(source);
  alarm(120);
  void *context = zmq_ctx_new(), *socket = zmq_socket(context, source == 0 ? ZMQ_PUSH : ZMQ_PULL);
  if (source == 0) {
    must(zmq_connect(socket, address));
    for (long i = 0; i < WARM_UP + events; i++) must(zmq_send(socket, value, SIZE, 0));
  } else {
    must(zmq_bind(socket, address));
    for (int i = 0; i < WARM_UP; i++) must(zmq_recv(socket, value, SIZE, 0));
    void *watch = zmq_stopwatch_start();
    for (long i = 0; i < events; i++) must(zmq_recv(socket, value, SIZE, 0));
    printf("{\"workload\":\"zeromq_64B\",\"metric\":\"received\",\"value\":%.0f,\"unit\":\"events/s\"}\n",
           (double)events * 1e6 / (double)zmq_stopwatch_stop(watch));
    wait(NULL);
  }
  zmq_close(socket);
  return zmq_ctx_term(context);
}
