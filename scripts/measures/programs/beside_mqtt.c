/* beside_mqtt.c - libmosquitto as a publisher and as a subscriber, for scripts/measures/mqtt.
 *
 *   beside_mqtt pub|sub PORT TOPIC QOS COUNT
 *
 * The subscriber prints "ready", and at its end the messages a second between the first and the last. */
#include <mosquitto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { WINDOW = 256 };

static bool is_connected;
static long done;
static double began;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void on_connect(struct mosquitto *mosq, void *arg, int reason) {
  (void)mosq, (void)arg, (void)reason;
  is_connected = true;
}

static void on_publish(struct mosquitto *mosq, void *arg, int mid) {
  (void)mosq, (void)arg, (void)mid;
  done++;
}

static void on_subscribe(struct mosquitto *mosq, void *arg, int mid, int count, const int *granted) {
  (void)mosq, (void)arg, (void)mid, (void)count, (void)granted;
  puts("ready");
  fflush(stdout);
}

static void on_message(struct mosquitto *mosq, void *arg, const struct mosquitto_message *message) {
  (void)mosq, (void)arg, (void)message;
  if (done++ == 0) began = now();
}

int main(int argc, char **argv) {
  static const char payload[] = "{\"sensor\":\"hall-7\",\"value\":21.5}";
  if (argc != 6) return 2;
  bool is_publisher = strcmp(argv[1], "pub") == 0;
  int qos = (int)strtol(argv[4], NULL, 10), rc = mosquitto_lib_init();
  long count = strtol(argv[5], NULL, 10), sent = 0;
  struct mosquitto *mosq = mosquitto_new(NULL, true, NULL);
  if (rc != 0 || mosq == NULL) return 1;
  mosquitto_int_option(mosq, MOSQ_OPT_PROTOCOL_VERSION, MQTT_PROTOCOL_V5);
  mosquitto_int_option(mosq, MOSQ_OPT_TCP_NODELAY, 1);
  mosquitto_int_option(mosq, MOSQ_OPT_RECEIVE_MAXIMUM, WINDOW);
  mosquitto_connect_callback_set(mosq, on_connect);
  mosquitto_publish_callback_set(mosq, on_publish);
  mosquitto_subscribe_callback_set(mosq, on_subscribe);
  mosquitto_message_callback_set(mosq, on_message);
  rc = mosquitto_connect(mosq, "127.0.0.1", (int)strtol(argv[2], NULL, 10), 60);
  while (rc == 0 && !is_connected) rc = mosquitto_loop(mosq, 100, 1);
  if (rc == 0 && !is_publisher) rc = mosquitto_subscribe(mosq, NULL, argv[3], qos);
  while (rc == 0 && done < count) {
    for (; rc == 0 && is_publisher && sent < count && sent - done < WINDOW; sent++)
      rc = mosquitto_publish(mosq, NULL, argv[3], sizeof payload - 1, payload, qos, false);
    if (rc == 0 && done < count) rc = mosquitto_loop(mosq, 100, 1);
  }
  if (rc == 0 && !is_publisher) printf("%.0f\n", (double)count / (now() - began));
  mosquitto_disconnect(mosq);
  mosquitto_destroy(mosq);
  return rc != 0;
}
