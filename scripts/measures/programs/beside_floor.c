/* The floor of one caller's write in a cluster of three on one disk, for scripts/bench: a process hands 128
 * bytes to three others over TCP; each appends and syncs them; it goes on when two have answered.
 *
 *   beside_floor FOLDER */
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { MEMBERS = 3, SIZE = 128, WRITES = 3000 };

static int must(long result) {
  if (result >= 0) return (int)result;
  perror("beside_floor");
  exit(1);
}

static int without_delay(int fd) {
  must(setsockopt(must(fd), IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)));
  return fd;
}

/* What has come meanwhile shares one sync. The answer is a byte for each entry. */
static void be_member(const struct sockaddr_in *caller) {
  char name[] = "floor-XXXXXX", bytes[64 * SIZE];
  int file = must(mkstemp(name)), link = without_delay(socket(AF_INET, SOCK_STREAM, 0));
  must(-posix_fallocate(file, 0, (off_t)SIZE * WRITES));
  must(connect(link, (const struct sockaddr *)caller, sizeof *caller));
  for (ssize_t len; (len = read(link, bytes, sizeof bytes)) > 0;) {
    must(write(file, bytes, (size_t)len));
    must(fdatasync(file));
    send(link, bytes, (size_t)len / SIZE, MSG_NOSIGNAL);
  }
  exit(unlink(name));
}

static int ascending(const void *a, const void *b) {
  return *(const int *)a - *(const int *)b;
}

int main(int argc, char **argv) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
  struct pollfd links[MEMBERS];
  int listener = must(socket(AF_INET, SOCK_STREAM, 0)), synced[MEMBERS] = {0}, times_us[WRITES];
  char bytes[SIZE] = {0};
  must(chdir(argc > 1 ? argv[1] : "."));
  must(bind(listener, (struct sockaddr *)&address, sizeof address));
  must(getsockname(listener, (struct sockaddr *)&address, &(socklen_t){sizeof address}));
  must(listen(listener, MEMBERS));
  for (int i = 0; i < MEMBERS; i++)
    if (must(fork()) == 0) be_member(&address);
  alarm(120);
  for (int i = 0; i < MEMBERS; i++)
    links[i] = (struct pollfd){without_delay(accept(listener, NULL, NULL)), POLLIN, 0};
  for (int n = 0; n < WRITES; n++) {
    struct timespec from, to;
    clock_gettime(CLOCK_MONOTONIC, &from);
    for (int i = 0; i < MEMBERS; i++) must(write(links[i].fd, bytes, SIZE));
    while ((synced[0] > n) + (synced[1] > n) + (synced[2] > n) < 2) {
      must(poll(links, MEMBERS, -1));
      for (int i = 0; i < MEMBERS; i++)
        if (links[i].revents != 0) synced[i] += must(read(links[i].fd, bytes, SIZE));
    }
    clock_gettime(CLOCK_MONOTONIC, &to);
    times_us[n] = (int)((to.tv_sec - from.tv_sec) * 1000000 + (to.tv_nsec - from.tv_nsec) / 1000);
  }
  qsort(times_us, WRITES, sizeof *times_us, ascending);
  printf("{\"workload\":\"sync_two_of_three\",\"metric\":\"p50\",\"value\":%d,\"unit\":\"us\"}\n",
         times_us[WRITES / 2]);
  return 0;
}
