/* echo_client.c - the client of scripts/measures/echo: echo_client PORT SECONDS CONNECTIONS BYTES.
 *
 * Sends a message on each connection, reads and compares all answers, and repeats. Prints round trips a
 * second. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { CONNECTIONS_MAX = 256, BYTES_MAX = 65536 };

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void check(bool is_good, const char *problem) {
  if (is_good) return;
  fprintf(stderr, "echo_client: %s\n", problem);
  exit(1);
}

int main(int argc, char **argv) {
  static char message[BYTES_MAX], answer[BYTES_MAX];
  static int sockets[CONNECTIONS_MAX];
  check(argc == 5, "expected PORT SECONDS CONNECTIONS BYTES");
  struct sockaddr_in address = {.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)strtol(argv[1], NULL, 10)),
                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
  double seconds = strtod(argv[2], NULL);
  long count = strtol(argv[3], NULL, 10), bytes = strtol(argv[4], NULL, 10), trips = 0;
  check(count > 0 && count <= CONNECTIONS_MAX && bytes > 0 && bytes <= BYTES_MAX, "a size is out of range");
  for (long i = 0; i < bytes; i++) message[i] = (char)(i % 101);
  for (long i = 0; i < count; i++) {
    int on = 1;
    sockets[i] = socket(AF_INET, SOCK_STREAM, 0);
    check(connect(sockets[i], (struct sockaddr *)&address, sizeof address) == 0, "cannot connect");
    setsockopt(sockets[i], IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  }
  double began = now();
  for (; now() < began + seconds; trips += count) {
    for (long i = 0; i < count; i++)
      check(send(sockets[i], message, (size_t)bytes, 0) == bytes, "cannot send");
    for (long i = 0; i < count; i++) {
      check(recv(sockets[i], answer, (size_t)bytes, MSG_WAITALL) == bytes, "the answer is cut");
      check(memcmp(answer, message, (size_t)bytes) == 0, "the answer differs");
    }
  }
  printf("%.0f\n", (double)trips / (now() - began));
  return 0;
}
