/* The limits of a bus: calls that wait for their answer, and requests of other nodes. */
#include "net/link/stations.h"

static struct holt_request *held[8];
static unsigned held_count, quick_count;
static struct holt_err last;
static char answered_by[8];
static unsigned answered, failed;

static void hold(void *arg, struct holt_request *request) {
  (void)arg;
  held[held_count++] = request;
}

static void reply(void *arg, struct holt_request *request) {
  (void)arg;
  quick_count++;
  holt_request_reply(request, 0, request->payload);
}

static void on_result(void *arg, const struct holt_call_result *result) {
  (void)arg;
  last = result->err;
  assert_false(result->err.code != 0 && result->may_have_run);
  if (result->err.code != 0) {
    failed++;
    return;
  }
  answered++;
  snprintf(answered_by, sizeof answered_by, "%s", result->node);
}

static struct holt_call *call(struct station *s, const char *subject, struct holt_err *err) {
  return holt_calls_call(holt_node_calls(s->node), subject, strlen(subject), 0, holt_buf_text("x"), 60000,
                         false, on_result, NULL, err);
}

static void serve(struct station *s, const char *subject, holt_serve_cb cb) {
  assert_non_null(holt_calls_serve(holt_node_calls(s->node), subject, strlen(subject), cb, NULL));
}

static struct holt_calls_limits *limits(struct station *s) {
  return holt_calls_limits(holt_node_calls(s->node));
}

static int begin(void **state) {
  held_count = quick_count = answered = failed = 0;
  last.code = 0;
  return setup(state);
}

/* n0 calls; n1 and n2 serve. */
static void start_all(void) {
  start_named(&n0, "n0");
  start_named(&n1, "n1");
  start_named(&n2, "n2");
  dial(&n0, "n1:7000");
  dial(&n0, "n2:7000");
  serve(&n1, "slow", hold);
  serve(&n1, "quick", reply);
  holt_sim_run(room, 1000);
}

static void a_call_too_many_is_refused_at_once(void **state) {
  (void)state;
  struct holt_err err;
  start_all();
  limits(&n0)->calls.max = 2;
  assert_non_null(call(&n0, "slow", NULL));
  struct holt_call *second = call(&n0, "slow", NULL);
  assert_null(call(&n0, "quick", &err));
  assert_int_equal(err.code, HOLT_ELIMIT);
  assert_int_equal(limits(&n0)->calls.reached, 1);
  assert_non_null(holt_calls_call(holt_node_calls(n0.node), "quick", 5, 0, holt_buf_text("x"), 1000, true,
                                  on_result, NULL, NULL));
  holt_sim_run(room, 100);
  assert_int_equal(answered, 1); /* a patient one: its callers bound these themselves */
  holt_call_cancel(second);
  assert_non_null(call(&n0, "quick", NULL));
  holt_sim_run(room, 100);
  assert_int_equal(answered, 2);
  holt_request_reply(held[0], 0, holt_buf_text("y"));
  holt_request_reply(held[1], 0, holt_buf_text("y"));
  holt_sim_run(room, 100);
  assert_int_equal(answered, 3);
  assert_int_equal(limits(&n0)->calls.used, 0);
}

static void a_request_too_many_goes_to_another_node(void **state) {
  (void)state;
  start_all();
  serve(&n2, "quick", reply);
  limits(&n1)->requests.max = 1;
  call(&n0, "slow", NULL);
  holt_sim_run(room, 1000);
  assert_int_equal(held_count, 1);
  for (unsigned i = 1; i <= 4; i++) {
    call(&n0, "quick", NULL);
    holt_sim_run(room, 100);
    assert_int_equal(answered, i);
    assert_string_equal(answered_by, "n2");
  }
  assert_true(limits(&n1)->requests.reached > 0);
  holt_request_reply(held[0], 0, holt_buf_text("y"));
  assert_int_equal(limits(&n1)->requests.used, 0);
}

static void without_another_one_its_caller_hears_why(void **state) {
  (void)state;
  start_all();
  limits(&n1)->requests.max = 1;
  call(&n0, "slow", NULL);
  call(&n0, "quick", NULL);
  holt_sim_run(room, 100);
  assert_int_equal(failed, 1);
  assert_int_equal(last.code, HOLT_ELIMIT);
  assert_string_equal(last.node, "n1");
  assert_non_null(strstr(last.message, "max_requests"));
  assert_non_null(call(&n1, "quick", NULL)); /* of its own */
  holt_sim_run(room, 100);
  assert_int_equal(answered, 1);
  holt_request_reply(held[0], 0, holt_buf_text("y"));
  call(&n0, "quick", NULL);
  holt_sim_run(room, 100);
  assert_int_equal(answered, 3);
}

static void a_patient_call_waits_until_there_is_room(void **state) {
  (void)state;
  start_all();
  limits(&n1)->requests.max = 1;
  call(&n0, "slow", NULL);
  holt_sim_run(room, 100);
  holt_calls_call(holt_node_calls(n0.node), "quick", 5, 0, holt_buf_text("x"), 60000, true, on_result, NULL,
                  NULL);
  holt_sim_run(room, 1000);
  assert_int_equal(quick_count, 0);
  holt_request_reply(held[0], 0, holt_buf_text("y"));
  holt_sim_run(room, 1000);
  assert_int_equal(quick_count, 1);
  assert_int_equal(answered, 2);
}

static void an_exempt_service_goes_on(void **state) {
  (void)state;
  start_all();
  limits(&n1)->requests.max = 1;
  struct holt_serve *ours = holt_calls_serve(holt_node_calls(n1.node), "ours", 4, reply, NULL);
  holt_serve_exempt(ours);
  holt_sim_run(room, 1000);
  call(&n0, "slow", NULL);
  call(&n0, "ours", NULL);
  holt_sim_run(room, 100);
  assert_int_equal(answered, 1);
  assert_int_equal(limits(&n1)->requests.used, 1);
  holt_request_reply(held[0], 0, holt_buf_text("y"));
}

static void a_request_outlives_its_node(void **state) {
  (void)state;
  start_all();
  call(&n0, "slow", NULL);
  holt_sim_run(room, 100);
  kill_station(&n1);
  holt_request_reply(held[0], 0, holt_buf_text("y"));
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup_teardown(a_call_too_many_is_refused_at_once, begin, teardown),
      cmocka_unit_test_setup_teardown(a_request_too_many_goes_to_another_node, begin, teardown),
      cmocka_unit_test_setup_teardown(without_another_one_its_caller_hears_why, begin, teardown),
      cmocka_unit_test_setup_teardown(a_patient_call_waits_until_there_is_room, begin, teardown),
      cmocka_unit_test_setup_teardown(an_exempt_service_goes_on, begin, teardown),
      cmocka_unit_test_setup_teardown(a_request_outlives_its_node, begin, teardown),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
