/* What NATS gives on this machine, for the table of scripts/bench, which builds and runs this where
 * nats-server and libnats are installed.
 *
 *   beside_nats SECONDS MODE URL [FOLDER]      the numbers of messages are in proportion to SECONDS
 *
 *   core     publish to subscribe, and request to reply, two connections, one server
 *   many     a hundred subscribing connections, of which one listens, then all
 *   bursts   FOLDER is a number of subscribing connections, which all receive a burst before the next one
 *   members  URL lists the servers of a cluster: a publisher at the first; one other listens, then all
 *   tls      as core, with TLS on both sides; FOLDER has the keys of `holt keys issue beside`
 *   source   publish SECONDS messages, here a count; with FOLDER, each has that as its header Holt-Origin
 *   sink     print "ready", and receive that many; FOLDER is the name of the workload
 *   stream   JetStream, three replicas in memory: key-value puts, 1, 64 and 4096 in flight. The servers
 *            are named n1 to n3, and their digit completes URL; the client connects to the stream's leader
 *   queue    the same servers: a work queue, an asynchronous publisher, and a pull consumer beside it;
 *            at its fastest, and with 64 in flight and confirmed acknowledgements */
#include <nats/nats.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { SIZE = 64, BURST = 256, BACKLOG = 1024 };
enum { EVENTS = 1000000, REQUESTS = 5000, PUTS = 20000, JOBS = 30000 }; /* for each of SECONDS */

static const char value[SIZE];
static const char *keys; /* the folder, with TLS */
static double seconds;

static long scaled(long count) {
  return (long)((double)count * seconds);
}

static double now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return (double)t.tv_sec + (double)t.tv_nsec * 1e-9;
}

static void must(natsStatus status, const char *what) {
  if (status == NATS_OK) return;
  fprintf(stderr, "%s: %s\n", what, natsStatus_GetText(status));
  exit(1);
}

static void tell(const char *workload, const char *metric, double figure, const char *unit) {
  printf("{\"workload\":\"%s\",\"metric\":\"%s\",\"value\":%.1f,\"unit\":\"%s\"}\n", workload, metric, figure,
         unit);
}

static void use_tls(natsOptions *options) {
  char own[512], authority[512];
  snprintf(own, sizeof own, "%s/beside.keys", keys);
  snprintf(authority, sizeof authority, "%s/authority.pem", keys);
  must(natsOptions_SetSecure(options, true), "TLS");
  must(natsOptions_SetExpectedHostname(options, "beside"), "TLS");
  must(natsOptions_LoadCATrustedCertificates(options, authority), authority);
  must(natsOptions_LoadCertificatesChain(options, own, own), own);
}

/* A request must not wait for the client's flusher. */
static natsConnection *connect_to(const char *url, bool at_once) {
  natsOptions *options;
  natsConnection *connection;
  must(natsOptions_Create(&options), "options");
  natsOptions_SetURL(options, url);
  natsOptions_SetSendAsap(options, at_once);
  if (keys != NULL) use_tls(options);
  must(natsConnection_Connect(&connection, options), url);
  natsOptions_Destroy(options);
  return connection;
}

static int ascending(const void *a, const void *b) {
  double x = *(const double *)a, y = *(const double *)b;
  return x < y ? -1 : x > y;
}

static double *new_times(long count) {
  double *times = calloc((size_t)count, sizeof *times);
  if (times == NULL) must(NATS_NO_MEMORY, "times");
  return times;
}

/* Frees them. */
static void tell_median(const char *workload, double *times, long count) {
  qsort(times, (size_t)count, sizeof *times, ascending);
  tell(workload, "p50", times[count / 2] * 1e6, "us");
  free(times);
}

/* --- One server ------------------------------------------------------------------------------------------
 */

static _Atomic long received;

static void on_event(natsConnection *connection, natsSubscription *sub, natsMsg *message, void *arg) {
  (void)connection, (void)sub, (void)arg;
  received++;
  natsMsg_Destroy(message);
}

static void on_request(natsConnection *connection, natsSubscription *sub, natsMsg *message, void *arg) {
  (void)sub, (void)arg;
  natsConnection_Publish(connection, natsMsg_GetReply(message), natsMsg_GetData(message), SIZE);
  natsMsg_Destroy(message);
}

static void listen_to(natsConnection *sink, const char *subject) {
  natsSubscription *sub;
  must(natsConnection_Subscribe(&sub, sink, subject, on_event, NULL), "subscribe");
  natsSubscription_SetPendingLimits(sub, -1, -1);
  must(natsConnection_Flush(sink), "flush");
}

static void flow(natsConnection *source, const char *workload, long events, long listeners) {
  double began = now();
  received = 0;
  for (long i = 0; i < events; i++) must(natsConnection_Publish(source, "events", value, SIZE), "publish");
  must(natsConnection_FlushTimeout(source, 60000), "flush");
  while (received < events * listeners && now() - began < 60) nats_Sleep(1);
  tell(workload, "received", (double)received / (now() - began), "events/s");
}

static void publish_from(natsConnection *connection, const char *origin) {
  natsMsg *message;
  must(natsMsg_Create(&message, "events", NULL, value, SIZE), "message");
  must(natsMsgHeader_Set(message, "Holt-Origin", origin), "header");
  must(natsConnection_PublishMsg(connection, message), "publish");
  natsMsg_Destroy(message);
}

static void source(const char *url, const char *origin) {
  natsConnection *connection = connect_to(url, false);
  for (long i = 0; i < scaled(1); i++) {
    if (origin != NULL)
      publish_from(connection, origin);
    else
      must(natsConnection_Publish(connection, "events", value, SIZE), "publish");
  }
  must(natsConnection_FlushTimeout(connection, 60000), "flush");
}

static void sink(const char *url, const char *workload) {
  listen_to(connect_to(url, false), "events");
  printf("ready\n");
  fflush(stdout);
  for (double since = now(); received == 0 && now() - since < 60;) nats_Sleep(1);
  double began = now();
  while (received < scaled(1) && now() - began < 60) nats_Sleep(1);
  tell(workload, "received", (double)received / (now() - began), "events/s");
}

static void many(const char *url) {
  enum { SINKS = 100 };
  natsConnection *source = connect_to(url, false), *sinks[SINKS];
  for (int i = 0; i < SINKS; i++) {
    char other[16];
    snprintf(other, sizeof other, "other.%d", i);
    listen_to(sinks[i] = connect_to(url, false), i == 0 ? "events" : other);
  }
  flow(source, "nats_uninterested_100", scaled(EVENTS), 1);
  for (int i = 1; i < SINKS; i++) listen_to(sinks[i], "events");
  flow(source, "nats_fanout_100", scaled(EVENTS / 40), SINKS);
}

static void send_burst(natsConnection *source, long listeners) {
  received = 0;
  for (int i = 0; i < BURST; i++) must(natsConnection_Publish(source, "events", value, SIZE), "publish");
  must(natsConnection_FlushTimeout(source, 60000), "flush");
  for (double began = now(); received < BURST * listeners; nanosleep(&(struct timespec){0, 100000}, NULL))
    if (now() - began > 60) must(NATS_TIMEOUT, "a burst at all subscribers");
}

static void bursts(const char *url, long listeners) {
  natsConnection *source = connect_to(url, false);
  for (long i = 0; i < listeners; i++) listen_to(connect_to(url, false), "events");
  send_burst(source, listeners); /* This is the warm-up. */
  long count = 0;
  double began = now();
  for (; now() - began < seconds; count++) send_burst(source, listeners);
  char workload[64];
  snprintf(workload, sizeof workload, "nats_clients_%ld", listeners);
  tell(workload, "received", (double)(count * BURST * listeners) / (now() - began), "events/s");
}

/* Subscriptions take a while to reach the other servers. */
static void wait_for_listeners(natsConnection *source, long listeners) {
  for (double began = now(); now() - began < 30;) {
    received = 0;
    must(natsConnection_Publish(source, "events", value, SIZE), "publish");
    nats_Sleep(100);
    if (received == listeners) return;
  }
  must(NATS_TIMEOUT, "subscriptions in the cluster");
}

static void members(char *urls) {
  enum { SERVERS_MAX = 100 };
  natsConnection *clients[SERVERS_MAX];
  char workload[64];
  int count = 0;
  for (char *url = strtok(urls, " "); url != NULL && count < SERVERS_MAX; url = strtok(NULL, " "))
    clients[count++] = connect_to(url, false);
  if (count < 2) must(NATS_INVALID_ARG, "a cluster of two servers at least");
  listen_to(clients[1], "events");
  wait_for_listeners(clients[0], 1);
  snprintf(workload, sizeof workload, "nats_members_%d_one", count);
  flow(clients[0], workload, scaled(EVENTS), 1);
  for (int i = 2; i < count; i++) listen_to(clients[i], "events");
  wait_for_listeners(clients[0], count - 1);
  snprintf(workload, sizeof workload, "nats_members_%d_all", count);
  flow(clients[0], workload, scaled(EVENTS / (count - 1)), count - 1);
}

static void core(const char *url) {
  natsConnection *source = connect_to(url, false);
  natsSubscription *sub;
  listen_to(connect_to(url, false), "events");
  flow(source, keys != NULL ? "nats_tls_core_64B" : "nats_core_64B", scaled(EVENTS), 1);

  const long requests = scaled(REQUESTS);
  double *times = new_times(requests);
  natsConnection *asking = connect_to(url, true), *answering = connect_to(url, true);
  must(natsConnection_Subscribe(&sub, answering, "price", on_request, NULL), "subscribe");
  must(natsConnection_Flush(answering), "flush");
  for (int i = 0; i < requests; i++) {
    natsMsg *reply;
    double asked = now();
    must(natsConnection_Request(&reply, asking, "price", value, SIZE, 2000), "request");
    times[i] = now() - asked;
    natsMsg_Destroy(reply);
  }
  tell_median(keys != NULL ? "nats_tls_request_64B" : "nats_request_64B", times, requests);
}

/* --- Three servers ---------------------------------------------------------------------------------------
 */

/* How a client publishes asynchronously. */
struct window {
  int in_flight;
  bool at_once; /* Each message is written at once, instead of by the client's flusher. */
};

static void on_refusal(jsCtx *js, jsPubAckErr *refusal, void *arg) {
  (void)js, (void)arg;
  must(refusal->Err, "an asynchronous publish");
}

static jsCtx *with_window(natsConnection *connection, struct window window) {
  jsOptions options;
  jsCtx *js;
  jsOptions_Init(&options);
  options.PublishAsync.MaxPending = window.in_flight;
  options.PublishAsync.StallWait = 10000;
  options.PublishAsync.ErrHandler = on_refusal;
  must(natsConnection_JetStream(&js, connection, &options), "JetStream");
  return js;
}

static natsConnection *connect_to_server(const char *url_start, const char *name, bool at_once) {
  char url[128];
  snprintf(url, sizeof url, "%s%s", url_start, name + 1);
  return connect_to(url, at_once);
}

static natsConnection *connect_to_leader(const char *url_start, jsCtx *js, const char *stream, bool at_once) {
  jsStreamInfo *info;
  must(js_GetStreamInfo(&info, js, stream, NULL, NULL), stream);
  if (info->Cluster == NULL || info->Cluster->Leader == NULL) must(NATS_NOT_FOUND, "the stream's leader");
  natsConnection *connection = connect_to_server(url_start, info->Cluster->Leader, at_once);
  jsStreamInfo_Destroy(info);
  return connection;
}

static void wait_for_publishes(jsCtx *js) {
  jsPubOptions wait = {.MaxWait = 60000};
  must(js_PublishAsyncComplete(js, &wait), "published");
}

/* A publisher and a pull consumer, which run side by side on connections of their own. */
struct work {
  jsCtx *publisher, *consumer;
  natsConnection *connection; /* The consumer's. */
  natsSubscription *jobs;
  natsSubscription *confirmations; /* NULL if acknowledgements are not confirmed. */
  int batch;
  long count;
  _Atomic long fetched;
};

/* With confirmations the publisher keeps the queue as short as the producers of `holt bench queue` do. */
static void *publish_jobs(void *arg) {
  struct work *work = arg;
  for (long i = 0; i < work->count; i++) {
    while (work->confirmations != NULL && i - work->fetched > BACKLOG) nats_Sleep(1);
    must(js_PublishAsync(work->publisher, "jobs", value, SIZE, NULL), "publish");
  }
  wait_for_publishes(work->publisher);
  return NULL;
}

/* Returns the number of confirmations to expect. natsMsg_AckSync would allow only one in flight. */
static int acknowledge(struct work *work, const natsMsgList *list) {
  for (int i = 0; i < list->Count; i++) {
    const char *subject = natsMsg_GetReply(list->Msgs[i]);
    if (work->confirmations == NULL)
      must(natsMsg_Ack(list->Msgs[i], NULL), "acknowledge");
    else
      must(natsConnection_PublishRequestString(work->connection, subject, "confirmed", "+ACK"),
           "acknowledge");
  }
  return work->confirmations == NULL ? 0 : list->Count;
}

static void wait_for_confirmations(struct work *work, int count) {
  for (int i = 0; i < count; i++) {
    natsMsg *confirmation;
    must(natsSubscription_NextMsg(&confirmation, work->confirmations, 10000), "a confirmation");
    natsMsg_Destroy(confirmation);
  }
}

/* Returns when the stream last shrank. Messages that stay although they were acknowledged are purged,
 * and the wait for them is not counted. */
static double wait_until_drained(jsCtx *js) {
  double shrank = now();
  for (uint64_t left = UINT64_MAX; left > 0 && now() - shrank < 2; nats_Sleep(1)) {
    jsStreamInfo *info;
    must(js_GetStreamInfo(&info, js, "JOBS", NULL, NULL), "stream");
    if (info->State.Msgs < left) shrank = now();
    left = info->State.Msgs;
    jsStreamInfo_Destroy(info);
  }
  must(js_PurgeStream(js, "JOBS", NULL, NULL), "purge the stream");
  return shrank;
}

/* As with a worker of holt, the request for the next jobs travels with the acknowledgements, and those jobs
 * begin after the confirmations. The clock stops when the stream has drained. Returns jobs per second. */
static double pass_jobs(struct work *work, long count) {
  pthread_t thread;
  int unconfirmed = 0;
  work->count = count;
  work->fetched = 0;
  double began = now();
  if (pthread_create(&thread, NULL, publish_jobs, work) != 0) must(NATS_SYS_ERROR, "publisher");
  while (work->fetched < count) {
    natsMsgList list;
    long left = count - work->fetched;
    int batch = left < work->batch ? (int)left : work->batch;
    must(natsSubscription_Fetch(&list, work->jobs, batch, 10000, NULL), "fetch");
    wait_for_confirmations(work, unconfirmed);
    unconfirmed = acknowledge(work, &list);
    work->fetched += list.Count;
    natsMsgList_Destroy(&list);
  }
  wait_for_confirmations(work, unconfirmed);
  pthread_join(thread, NULL);
  return (double)count / (wait_until_drained(work->consumer) - began);
}

static void add_work_queue(jsCtx *js) {
  jsStreamConfig config;
  const char *subjects[] = {"jobs"};
  jsStreamConfig_Init(&config);
  config.Name = "JOBS";
  config.Subjects = subjects;
  config.SubjectsLen = 1;
  config.Replicas = 3;
  config.Storage = js_MemoryStorage;
  config.Retention = js_WorkQueuePolicy;
  must(js_AddStream(NULL, js, &config, NULL, NULL), "stream of three replicas");
}

/* Returns the jobs per second of a new stream after a warm-up. A fetch is as large as the window. */
static double measure_queue(const char *url_start, jsCtx *js, struct window window, bool is_confirmed) {
  add_work_queue(js);
  struct work work = {.batch = window.in_flight};
  work.publisher = with_window(connect_to_leader(url_start, js, "JOBS", window.at_once), window);
  work.connection = connect_to_leader(url_start, js, "JOBS", false);
  work.consumer = with_window(work.connection, window);
  jsSubOptions options;
  jsSubOptions_Init(&options);
  options.Config.MaxAckPending = 10000;
  must(js_PullSubscribe(&work.jobs, work.consumer, "jobs", "workers", NULL, &options, NULL), "pull consumer");
  if (is_confirmed)
    must(natsConnection_SubscribeSync(&work.confirmations, work.connection, "confirmed"), "subscribe");
  pass_jobs(&work, scaled(JOBS) / 3); /* This is the warm-up. */
  double rate = pass_jobs(&work, scaled(JOBS));
  if (is_confirmed) must(natsSubscription_Unsubscribe(work.confirmations), "unsubscribe");
  must(js_DeleteStream(js, "JOBS", NULL, NULL), "delete the stream");
  return rate;
}

static double larger(double a, double b) {
  return a > b ? a : b;
}

/* The best setting depends on the machine, so several are tried. `nats bench` confirms no acknowledgement. */
static void queue(const char *url_start, jsCtx *js) {
  double small = measure_queue(url_start, js, (struct window){.in_flight = 100}, false);
  double large = measure_queue(url_start, js, (struct window){.in_flight = 1000}, false);
  double buffered = measure_queue(url_start, js, (struct window){.in_flight = 64}, true);
  double at_once = measure_queue(url_start, js, (struct window){.in_flight = 64, .at_once = true}, true);
  double confirmed = larger(buffered, at_once);
  tell("jetstream_queue", "by 100", small, "jobs/s");
  tell("jetstream_queue", "by 1000", large, "jobs/s");
  tell("jetstream_queue", "jobs", larger(larger(small, large), confirmed), "jobs/s");
  tell("jetstream_queue_c64", "jobs", confirmed, "jobs/s");
}

/* Returns puts per second. */
static double put_keys(const char *url_start, jsCtx *js, struct window window) {
  char subject[32];
  js = with_window(connect_to_leader(url_start, js, "KV_BESIDE", window.at_once), window);
  double began = now();
  for (int i = 0; i < scaled(PUTS); i++) {
    snprintf(subject, sizeof subject, "$KV.BESIDE.key%d", i % window.in_flight);
    must(js_PublishAsync(js, subject, value, SIZE, NULL), "put");
  }
  wait_for_publishes(js);
  return (double)scaled(PUTS) / (now() - began);
}

static void stream(const char *url_start, bool is_queue) {
  const struct window single = {.in_flight = 1, .at_once = true};
  jsCtx *js = with_window(connect_to_server(url_start, "n1", single.at_once), single);
  kvConfig config;
  kvStore *kv = NULL;
  kvConfig_Init(&config);
  config.Bucket = "BESIDE";
  config.Replicas = 3;
  config.History = 1;
  config.StorageType = js_MemoryStorage;
  natsStatus status = NATS_ERR;
  for (double began = now(); status != NATS_OK && now() - began < 30; nats_Sleep(200)) /* they elect first */
    status = js_CreateKeyValue(&kv, js, &config);
  must(status, "key-value store of three replicas");
  if (is_queue) {
    queue(url_start, js);
    return;
  }
  js = with_window(connect_to_leader(url_start, js, "KV_BESIDE", single.at_once), single);
  kvStore_Destroy(kv);
  must(js_KeyValue(&kv, js, "BESIDE"), "key-value store");

  const long puts = scaled(PUTS);
  double *times = new_times(puts / 10);
  char key[32];
  for (int i = 0; i < puts / 10; i++) {
    snprintf(key, sizeof key, "key%d", i % 100);
    double asked = now();
    must(kvStore_Put(NULL, kv, key, value, SIZE), "put");
    times[i] = now() - asked;
  }
  tell_median("jetstream_mem_seq", times, puts / 10);

  /* The flusher's delay can limit a small window, so the better of the two modes counts. */
  double buffered = put_keys(url_start, js, (struct window){.in_flight = 64});
  double at_once = put_keys(url_start, js, (struct window){.in_flight = 64, .at_once = true});
  tell("jetstream_mem_c64", "puts", larger(buffered, at_once), "ops/s");
  tell("jetstream_mem_c4096", "puts", put_keys(url_start, js, (struct window){.in_flight = 4096}), "ops/s");
}

int main(int argc, char **argv) {
  if (argc != 4 && argc != 5) return 2;
  const char *mode = argv[2], *url = argv[3];
  seconds = atof(argv[1]);
  keys = strcmp(mode, "tls") == 0 ? argv[4] : NULL;
  if (strcmp(mode, "source") == 0)
    source(url, argv[4]);
  else if (strcmp(mode, "sink") == 0 && argc == 5)
    sink(url, argv[4]);
  else if (strcmp(mode, "many") == 0)
    many(url);
  else if (strcmp(mode, "bursts") == 0 && argc == 5)
    bursts(url, atol(argv[4]));
  else if (strcmp(mode, "members") == 0)
    members(argv[3]);
  else if (strcmp(mode, "stream") == 0 || strcmp(mode, "queue") == 0)
    stream(url, strcmp(mode, "queue") == 0);
  else
    core(url);
  return 0;
}
